networks:
  back:
    ipam:
      config:
      - subnet: 10.5.0.0/24
  unused:
    external: true
    name: unused
services:
  debug:
    image: store:1
    network_mode: host
    profiles:
    - debug
  join:
    command: store-cli join
    depends_on:
      store10:
        condition: service_healthy
    image: store:1
  migrate:
    image: store:1
  sidecar:
    image: store:1
    network_mode: service:store2
  store10:
    command: store --join "store2"
    container_name: last
    environment:
      TOKEN: s3cret
    expose:
    - 7001
    healthcheck:
      test: "true"
    image: store:1
    networks:
      back:
        aliases:
        - ten
        ipv4_address: 10.5.0.3
    tmpfs:
    - /tmp:size=1m
    volumes:
    - data10:/data:rw
    - /shop/store.conf:/store.conf:ro
    - /cache
  store2:
    command: store --join "store2"
    depends_on:
      migrate:
        condition: service_completed_successfully
    environment:
      TOKEN: s3cret
    expose:
    - 7001
    image: store:1
    networks:
      back: null
      default: null
    ports:
    - 127.0.0.1:17001:7001/tcp
    - protocol: udp
      published: 7002
      target: 7002
    volumes:
    - source: data2
      target: /data
      type: volume
  tools:
    build:
      context: /shop
    deploy:
      replicas: 2
version: '3.8'
volumes:
  data10: {}
  data2:
    name: mine

