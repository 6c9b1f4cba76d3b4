# A member saves the index of an entry before its effect, so a kill in between skips the entry. Needs 3.5.0 to 3.5.2.
fixed=trixie:etcd-server
system=(--system etcd --nodes 3)
aimed=(--schedule schedules/kill-under-load.toml --rate 4000 --clients 96 --time 60s)
shows_bug() { violates replicas || violates revisions || violates recovery node-behind; }
