# A leader whose disk hangs revokes leases that its successor has renewed.
affected=bookworm:etcd-server fixed=trixie:etcd-server
system=(--system etcd --nodes 3 --workload lock)
aimed=(--schedule schedules/hang-leader.toml --rate 60 --time 60s)
# In the fixed release, two other defects have the same effect: see examples/findings.
shows_bug() { violates linearizable lease-ended-early; }
