# Three Patroni nodes, their etcd and a proxy. The harness finds these three kinds of node by itself:
#
#   examples/compose/patroni-image.sh
#   harness run --system examples/compose/patroni.yaml --rate 60 --clients 6 --time 30s                       # invalid
#   SYNCHRONOUS=true harness run --system examples/compose/patroni.yaml --rate 60 --clients 6 --min-time 60s  # valid
x-harness:
  client: { protocol: postgres }
  ports: { client: 5432 }
  failover: 5s
  kind:
    etcd:
      probe: >-
        curl -s "http://$$HARNESS_ADDRESS:2379/metrics" |
        sed -n 's/^etcd_server_is_leader 1/{"role":"leader"}/p; s/^etcd_server_is_leader 0/{"role":"follower"}/p'
      ports: { peers: [2379] }

x-etcd: &etcd
  image: patroni:local
  command: [sh, -c, 'exec etcd --name=$$HOSTNAME --initial-advertise-peer-urls=http://$$HOSTNAME:2380 --advertise-client-urls=http://$$HOSTNAME:2379']
  environment:
    ETCD_DATA_DIR: /tmp/data
    ETCD_LISTEN_PEER_URLS: http://0.0.0.0:2380
    ETCD_LISTEN_CLIENT_URLS: http://0.0.0.0:2379
    ETCD_INITIAL_CLUSTER: etcd1=http://etcd1:2380,etcd2=http://etcd2:2380,etcd3=http://etcd3:2380

x-patroni: &patroni
  image: patroni:local
  init: true
  command: [sh, -c, 'echo "$$CONFIG" | sed "s/NAME/$$HOSTNAME/" >/tmp/patroni.yml; exec patroni /tmp/patroni.yml']
  environment:
    CONFIG: |
      scope: test
      name: NAME
      etcd3: {hosts: "etcd1:2379,etcd2:2379,etcd3:2379"}
      restapi: {listen: "0.0.0.0:8008", connect_address: "NAME:8008"}
      bootstrap:
        dcs: {ttl: 5, loop_wait: 1, retry_timeout: 2, synchronous_mode: ${SYNCHRONOUS:-false}, synchronous_mode_strict: ${SYNCHRONOUS:-false}, postgresql: {use_pg_rewind: true}}
        initdb: [data-checksums, {wal-segsize: "1"}]
      postgresql:
        data_dir: /tmp/data
        listen: 0.0.0.0:5432
        connect_address: NAME:5432
        authentication: {superuser: {username: postgres}, replication: {username: replicator}}
        pg_hba: [local all all trust, host all all all trust, host replication all all trust]
        parameters: {unix_socket_directories: /tmp}
        basebackup: {checkpoint: fast}

services:
  patroni1: { <<: *patroni, hostname: patroni1 }
  patroni2: { <<: *patroni, hostname: patroni2 }
  patroni3: { <<: *patroni, hostname: patroni3 }
  etcd1: { <<: *etcd, hostname: etcd1 }
  etcd2: { <<: *etcd, hostname: etcd2 }
  etcd3: { <<: *etcd, hostname: etcd3 }
  haproxy:
    image: patroni:local
    command: [sh, -c, 'echo "$$CONFIG" >/tmp/haproxy.cfg; exec haproxy -f /tmp/haproxy.cfg']
    environment:
      CONFIG: |
        listen primary
          bind :5000
          maxconn 100
          option httpchk GET /primary
          default-server check port 8008 inter 1s rise 1 init-addr libc,none
          server patroni1 patroni1:5432
          server patroni2 patroni2:5432
          server patroni3 patroni3:5432
    depends_on: [patroni1, patroni2, patroni3]
