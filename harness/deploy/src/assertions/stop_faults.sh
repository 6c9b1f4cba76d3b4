#!/bin/sh
# Asks the harness to heal all faults, and to inject none for so many seconds. Returns once the faults are healed: the
# harness then removes the ticket.
case ${1:-} in
  '' | . | *[!0-9.]* | *.*.*)
    echo "usage: $0 SECONDS" >&2
    exit 2
    ;;
esac
folder=${ANTITHESIS_OUTPUT_DIR:-${0%/*}}
ticket=$folder/quiet-$$
: >"$ticket" || exit
printf '{"harness_quiet":{"seconds":"%s","ticket":%s,"execution":%s}}\n' "$1" $$ "${HARNESS_EXECUTION:-null}" \
  >>"$folder/sdk.jsonl" || exit
turns=0
while [ -e "$ticket" ]; do
  turns=$((turns + 1))
  if [ $turns -gt 2400 ]; then
    echo "$0: the faults were not healed within 2 minutes" >&2
    exit 1
  fi
  # Not every `sleep` takes fractions.
  sleep 0.05 2>/dev/null || { sleep 1 && turns=$((turns + 19)); }
done
