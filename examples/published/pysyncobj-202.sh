# Terms begin at 0 again after a restart of all nodes, so a node with an outdated log can win an election.
affected=pypi:pysyncobj=0.3.15 fixed=pypi:pysyncobj=0.3.16
system=(--system systems/pysyncobj.toml --rate 60 --clients 6)
aimed=(--schedule schedules/outdated-candidate.toml --time 35s)
shows_bug() { violates linearizable; }
