# A rewrite of the log replaces the manifest without syncing its folder, so a power loss drops the writes that follow.
affected=conda:redis-server=7.0.0 fixed=conda:redis-server=7.0.4
system=(--system systems/redis.toml --rate 100 --clients 4)
aimed=(--schedule schedules/rewrite-then-power-loss.toml --time 15s)
shows_bug() { violates linearizable || violates states 'is (an older file|missing)'; }
