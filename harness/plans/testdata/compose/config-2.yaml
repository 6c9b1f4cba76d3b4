name: shop
services:
  join:
    command:
      - store-cli
      - join
    depends_on:
      store10:
        condition: service_healthy
        required: true
    image: store:1
    networks:
      default: null
  migrate:
    image: store:1
    networks:
      default: null
  sidecar:
    depends_on:
      store2:
        condition: service_started
        restart: true
        required: true
    image: store:1
    network_mode: service:store2
  store2:
    command:
      - store
      - --join
      - store2
    depends_on:
      migrate:
        condition: service_completed_successfully
        required: true
    environment:
      TOKEN: s3cret
    expose:
      - "7001"
    image: store:1
    networks:
      back: null
      default: null
    ports:
      - mode: ingress
        host_ip: 127.0.0.1
        target: 7001
        published: "17001"
        protocol: tcp
      - mode: ingress
        target: 7002
        published: "7002"
        protocol: udp
    volumes:
      - type: volume
        source: data2
        target: /data
  store10:
    command:
      - store
      - --join
      - store2
    container_name: last
    environment:
      TOKEN: s3cret
    expose:
      - "7001"
    healthcheck:
      test:
        - CMD-SHELL
        - "true"
    image: store:1
    networks:
      back:
        aliases:
          - ten
        ipv4_address: 10.5.0.3
    tmpfs:
      - /tmp:size=1m
    volumes:
      - type: volume
        source: data10
        target: /data
        volume: {}
      - type: bind
        source: /shop/store.conf
        target: /store.conf
        read_only: true
        bind: {}
      - type: volume
        target: /cache
        volume: {}
  tools:
    build:
      context: /shop
      dockerfile: Dockerfile
    deploy:
      replicas: 2
    networks:
      default: null
networks:
  back:
    name: shop_back
    ipam:
      config:
        - subnet: 10.5.0.0/24
  default:
    name: shop_default
volumes:
  data2:
    name: mine
  data10:
    name: shop_data10
x-harness:
  client:
    in: tools
    run: exec /client $$HOME
  durable: true
  probe:
    in: '{node}'
    run:
      - /probe
      - '{number}'
x-store:
  command: store --join "store2"
  environment:
    - TOKEN=s3cret
  expose:
    - 7001
  image: store:1
