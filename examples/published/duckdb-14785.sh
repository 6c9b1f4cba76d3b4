# After a crash, new commits are appended behind the torn end of the log. The next recovery does not get past that place.
# The fix is in 1.2.0, but that release cuts a log of more than 4 KiB at a wrong place.
affected=pypi:duckdb=1.1.3 fixed=pypi:duckdb=2.0.1
system=(--system ../findings/duckdb_checkpoint/system.toml --rate 60 --clients 4 -- checkpoint=16MiB)
aimed=(--schedule schedules/tear-log.toml --time 30s)
# A last commit that ends in zeros gives the same error. With the bug, further commits follow the damaged one.
shows_bug() {
  local node=${work:?}/results/latest/nodes/n1 position
  position=$(grep -m 1 -oP 'Corrupt WAL file: entry at byte position \K\d+' "$node/log") || { violates linearizable; return; }
  [ "$(stat --format %s "$node/data/db.wal")" -gt $((position + 512)) ]
}
