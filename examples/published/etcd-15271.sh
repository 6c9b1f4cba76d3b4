# A member that installs a snapshot sends old changes to its open watches again.
affected=bookworm:etcd-server fixed=trixie:etcd-server
system=(--system etcd --workload watch)
aimed=(--schedule schedules/leave-behind.toml --snapshot-every 500 --rate 1500 --clients 50 --timeout 9s --time 45s)
shows_bug() { violates watches change-repeated; }
