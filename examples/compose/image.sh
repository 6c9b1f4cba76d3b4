#!/usr/bin/env bash
# Makes the image of compose.yaml from an installed harness, in seconds and without a registry: image.sh [HARNESS [TAG]]
set -euo pipefail
harness=$(command -v "${1:-harness}") || { echo "there is no ${1:-harness}; install it, or give its path" >&2; exit 1; }
root=$(mktemp -d)
trap 'rm -rf "$root"' EXIT
chmod 755 "$root"
install -D "$harness" "$root/usr/local/bin/harness"
# A static build needs no libraries.
if libraries=$(ldd "$harness" 2>/dev/null | grep -o '/[^ ]*'); then
  xargs cp --dereference --parents --target-directory="$root" <<<"$libraries"
fi
tar --create --directory="$root" . | docker import --change 'ENTRYPOINT ["/usr/local/bin/harness"]' - "${2:-harness:local}"
