# A defragmentation commits entries without their index, so a kill during it applies them twice. Needs 3.5.0 to 3.5.5.
fixed=trixie:etcd-server
system=(--system etcd --nodes 3)
aimed=(--schedule schedules/kill-in-defragmentation.toml --time 30s)
shows_bug() { violates replicas || violates revisions; }
