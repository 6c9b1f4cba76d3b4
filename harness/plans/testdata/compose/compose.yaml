# config-1.yaml and config-2.yaml are what `config` of Compose 1.29 and of a current Compose print for this file in /shop.
version: "3.8"
x-harness:
  client: {in: tools, run: "exec /client $$HOME"}
  probe: {in: "{node}", run: [/probe, "{number}"]}
  durable: true
x-store: &store
  image: store:1
  command: store --join "store2"
  environment: [TOKEN=s3cret]
  expose: [7001]
services:
  store10:
    <<: *store
    container_name: last
    volumes: ["data10:/data", "./store.conf:/store.conf:ro", /cache]
    tmpfs: /tmp:size=1m
    networks: {back: {ipv4_address: 10.5.0.3, aliases: [ten]}}
    healthcheck: {test: "true"}
  store2:
    <<: *store
    ports: ["127.0.0.1:17001:7001", "7002:7002/udp"]
    volumes: [{type: volume, source: data2, target: /data}]
    networks: [back, default]
    depends_on: {migrate: {condition: service_completed_successfully}}
  migrate:
    image: store:1
  join:
    image: store:1
    command: store-cli join
    depends_on: {store10: {condition: service_healthy}}
  sidecar:
    image: store:1
    network_mode: service:store2
  tools:
    build: .
    deploy: {replicas: 2}
  debug:
    image: store:1
    profiles: [debug]
    network_mode: host
networks:
  back: {ipam: {config: [{subnet: 10.5.0.0/24}]}}
  unused: {external: true}
volumes:
  data10:
  data2: {name: mine}
