# The leader checks the expected revision before it proposes an update, so two concurrent updates can both succeed.
affected=bookworm:nats-server fixed=trixie:nats-server driver=pypi:nats-py=2.17.0
system=(--system ../servers/nats.toml --rate 100 --clients 6 -- reads=leader durable=false)
aimed=(--faults slow --keys 1+ --time 30s)
# Stale reads have other causes, so the counterexample must have a compare-and-set that succeeded beside another change.
shows_bug() {
  verdict_says '[.checks[].violations[]?.operations | map(select(.outcome == "ok" and (.text | test("^(cas|write)")))) | combinations(2)]
    | any(.[0] != .[1] and (.[0].text | startswith("cas")) and .[0].invoked < .[1].completed and .[1].invoked < .[0].completed)'
}
