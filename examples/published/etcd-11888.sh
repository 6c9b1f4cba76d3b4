# A follower logs the commit index of a received snapshot before the snapshot itself. After a crash in between, it never starts.
affected=conda:etcd=3.4.7 fixed=conda:etcd=3.4.9
system=(--system etcd --nodes 3)
aimed=(--schedule schedules/kill-in-catch-up.toml --snapshot-every 500 --rate 1500 --clients 48 --time 50s)
shows_bug() { logged 'state.commit [0-9]+ is out of range'; }
