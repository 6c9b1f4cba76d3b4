#!/usr/bin/env python3
"""Plays blind runs on a fixed set of bugs, and prints how often and how soon each bug was found.

    harness/benchmarks/scoreboard.py OLD_HARNESS NEW_HARNESS

A blind run has `--faults all --fail-fast`. Several programs take turns, with the same seeds. A miss counts as the whole
run, and a finding as at least a second.

The sets `first` and `second` are halves, to which each family of bugs was dealt in alphabetical order. The weights of the search
are tuned on them. Never tune on the set `unseen`, which shows whether a gain carries over.

Needs root or user namespaces, and grpcio-tools for the family `raft`. The family `published` runs through .ci/published;
set RELEASES to a folder in which the old releases may stay.
"""

import argparse
import json
import os
import re
import subprocess
import sys
import tempfile
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from pathlib import Path
from statistics import geometric_mean

ROOT = Path(__file__).resolve().parents[2]
FAMILIES = {
    "reference": """ack-before-fsync ack-on-append ae-truncates-tail backtrack-stuck cas-at-leader double-vote elect-by-index
        fig8 follower-commit-max follower-read local-read no-election-restriction no-prev-term-check no-truncate-on-conflict
        quorum-minus-one readindex-no-term retry-double-apply stale-vote vote-before-fsync vote-lost-on-restart""",
    "raft": "double-vote early-ack figure-8 forgotten-vote kept-tail local-read no-sync stale-vote vote-by-length",
    "published": "duckdb-14785 etcd-11888 etcd-15247 etcd-15271 nats-4320 postgres-g2 pysyncobj-202 redis-10737",
}
# Further bugs of the family `reference` that its system file can show.
UNSEEN = """apply-stops-at-noop enospc-ack fsync-retry lease-no-margin pre-vote-counts read-after-step-down readindex-early-ack
    replay-uncommitted retry-forgets-answer snapshot-drops-sessions snapshot-in-place snapshot-not-retried snapshot-off-by-one
    snapshot-regress stale-ae-reply stale-append torn-tail-is-damage"""
SETS = {
    "first": [(family, bug) for family, names in FAMILIES.items() for bug in names.split()[0::2]],
    "second": [(family, bug) for family, names in FAMILIES.items() for bug in names.split()[1::2]],
    "unseen": [("reference", bug) for bug in UNSEEN.split()],
}
# The flags that start a system with a planted bug.
PLANTED = {
    "reference": "--system examples/systems/reference.toml --nodes 3 --clients 10 --rate 150 --timeout 150ms -- --bug {bug}",
    "raft": "--system examples/raft/raft.toml --rate 50 --clients 8 -- mistake={bug}",
}
ISOLATED = ["unshare", "--map-root-user", "--net", "sh", "-c", 'ip link set lo up; exec "$@"', "isolated"]
# How long a run may take beyond its work, which includes the installation of an old release.
SPARE_SECONDS = 900


@dataclass(frozen=True)
class Run:
    harness: Path
    family: str
    bug: str
    seed: int
    seconds: int


def play_planted(run: Run, results: Path) -> float | None:
    """Returns the seconds of work until the run was invalid, or None if it was not."""
    flags = f"run --quiet --faults all --fail-fast --time {run.seconds}s --seed {run.seed}".split()
    command = [*ISOLATED, str(run.harness), *flags, "--results", str(results), *PLANTED[run.family].format(bug=run.bug).split()]
    # The system file of the reference cluster starts the `harness` on the PATH.
    (results / "harness").symlink_to(run.harness)
    environment = {**os.environ, "PATH": f"{results}:{os.environ['PATH']}"}
    ended = subprocess.run(
        command, cwd=ROOT, env=environment, capture_output=True, text=True, check=False, timeout=run.seconds + SPARE_SECONDS
    )

    if ended.returncode not in (0, 1, 2):
        sys.exit(f"{run} could not be played:\n{ended.stdout}{ended.stderr}")
    if ended.returncode != 1:
        return None
    return float(json.loads((results / "latest/verdict.json").read_text())["seconds"]["work"])


def play_published(run: Run, results: Path) -> float | None:
    """Like play_planted, but only a failure with the signs of the published bug counts."""
    environment = {**os.environ, "SEEDS": str(run.seed), "TIME": f"{run.seconds}s", "RESULTS": str(results)}
    command = [str(ROOT / ".ci/published"), str(run.harness), "--only", "blind", run.bug]
    ended = subprocess.run(command, env=environment, capture_output=True, text=True, check=False, timeout=run.seconds + SPARE_SECONDS)

    outcome = re.search(r" (\d+) s  (.*)", ended.stdout)
    if outcome is None:
        sys.exit(f"{run} could not be played:\n{ended.stdout}{ended.stderr}")
    return float(outcome[1]) if outcome[2] == "found" else None


def play(run: Run, folder: Path) -> float | None:
    results = Path(tempfile.mkdtemp(prefix=f"{run.harness.name}-{run.family}-{run.bug}-{run.seed}-", dir=folder))
    # If root starts PostgreSQL, it runs as another user.
    results.chmod(0o755)
    time = play_published(run, results) if run.family == "published" else play_planted(run, results)
    print(f"{run.harness.name} {run.family}/{run.bug} seed {run.seed}: {describe(time)}", file=sys.stderr, flush=True)
    return time


def describe(time: float | None) -> str:
    return "-" if time is None else f"{time:.0f}"


def print_table(times: dict[Run, float | None], programs: list[Path]) -> None:
    print("\nseconds until the finding, for each seed")
    print(" " * 36 + "".join(f"{program.name:>20}" for program in programs))
    for family, bug in dict.fromkeys((run.family, run.bug) for run in times):
        row = f"{family + '/' + bug:36}"
        for program in programs:
            cell = [describe(time) for run, time in times.items() if (run.harness, run.family, run.bug) == (program, family, bug)]
            row += f"{' '.join(cell):>20}"
        print(row)

    for program in programs:
        own = {run: time for run, time in times.items() if run.harness == program}
        found = [run for run, time in own.items() if time is not None]
        bugs = {(run.family, run.bug) for run in found}
        mean = geometric_mean(run.seconds if time is None else max(time, 1) for run, time in own.items())
        print(f"{program.name}: {len(bugs)} bugs found, by {len(found)} of {len(own)} runs; geometric mean {mean:.1f} s")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("programs", nargs="+", type=lambda path: Path(path).resolve(), metavar="HARNESS")
    parser.add_argument("--set", choices=SETS, default="second")
    parser.add_argument("--only", default="", help="a pattern that FAMILY/BUG must match")
    parser.add_argument("--seeds", type=int, nargs="+", default=[1, 2, 3])
    parser.add_argument("--seconds", type=int, default=60, help="the length of a run")
    parser.add_argument("--jobs", type=int, default=2, help="how many runs are played at a time")
    parser.add_argument("--results", type=Path, help="a folder that keeps the runs")
    options = parser.parse_args()

    runs = [
        Run(program, family, bug, seed, options.seconds)
        for seed in options.seeds
        for family, bug in SETS[options.set]
        for program in options.programs
        if re.search(options.only, f"{family}/{bug}")
    ]
    if not runs:
        sys.exit(f"no bug of the set `{options.set}` matches `{options.only}`")

    with tempfile.TemporaryDirectory() as scratch, ThreadPoolExecutor(options.jobs) as pool:
        folder = Path(options.results or scratch).resolve()
        folder.mkdir(parents=True, exist_ok=True)
        Path(scratch).chmod(0o755)
        times = dict(zip(runs, pool.map(lambda run: play(run, folder), runs), strict=True))
    print_table(times, options.programs)


if __name__ == "__main__":
    main()
