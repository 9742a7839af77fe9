#!/usr/bin/env bash
# compare.sh OLD NEW [FIRST ROUNDS]: compares two versions of the same format level on logs that are not recorded. See print.sh.
set -euo pipefail
print() { "$(dirname "$0")/print.sh" "$@"; }
old=$(print "$1" "${3:-1}" "${4:-20}")
new=$(print "$2" "${3:-1}" "${4:-20}")
diff <(echo "$old") <(echo "$new")
echo "$(wc -l <<< "$new") logs have the same digests"
