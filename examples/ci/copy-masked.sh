#!/usr/bin/env bash
# Copies the runs and nights of a `--results` folder for an upload: `copy-masked.sh RESULTS COPY`.
#
# Only the files listed here are copied, because the harness masks secrets in them. The nodes' data and configuration, crash
# states, core files and captures stay behind. `harness check`, `report`, `merge` and `run --replay` work on the copy.
set -euo pipefail
shopt -s nullglob
[ $# = 2 ] || { echo "usage: copy-masked.sh RESULTS COPY" >&2; exit 2; }
if [ ! -d "$2" ]; then
  mkdir -p -- "$2"
  # `cp` keeps the modes of everything below.
  [ ! -d "$1" ] || chmod --reference="$1" -- "$2"
fi
copy=$(realpath -- "$2")
# A command that was refused has created no folder.
[ -d "$1" ] || exit 0
cd -P -- "$1"

# Copies those of the named files that exist. A path through a link is left out, because it may lead to any file.
copy_files() {
  local file
  for file; do
    if [ -f "$file" ] && [ "$(realpath -- "$file")" = "$PWD/$file" ]; then cp --parents -- "$file" "$copy"; fi
  done
}

copy_files moments.json series.html series.json series-2*.{jsonl,html}
# The names of runs and nights begin with the year.
copy_files 2*/{journal.jsonl,night.json,moments.json,index.html,summary.md,junit.xml}
for run in 2* 2*/runs/2*; do
  copy_files "$run"/report.html \
    "$run"/{verdict,plan,deployment,inventory,disks,moments,network,growth,exact,rate,rates,causes,tested}.json \
    "$run"/{history,counterexample,faults,cluster,messages,limits,states,assertions,waits,shards,revisions,calls,trials}.jsonl \
    "$run"/{clients.log,setup.log,console.log,nodes/*/log,containers/*.log}{,.times}
done
