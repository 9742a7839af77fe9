#!/usr/bin/env bash
# print.sh VERSION [FIRST ROUNDS]: lets the code of VERSION, a commit or the folder of a checkout, replay the random logs of this checkout up to
# its own level, and prints their digests. Each round has other seeds. The default is round 0, which TestRandomLogsHaveTheirDigests compares.
#
#   after a release:                      print.sh v1.2.3 > released.txt; remove unreleased.txt
#   for a level that is not released yet: print.sh CHECKOUT | grep ^level15- > unreleased.txt, again whenever its rules change
set -euo pipefail
root=$(cd "$(dirname "$0")/../../.." && pwd)
dir=$(mktemp -d)
trap 'rm -rf "$dir"' EXIT
if [ -d "$1" ]; then tar -cC "$1" go.mod go.sum fsm internal; else git -C "$root" archive "$1"; fi | tar -xC "$dir"
go test -C "$root" ./fsm -count 1 -run '^TestRandomLogsHaveTheirDigests$' -args -write-logs "$dir/logs" -first-round "${2:-0}" -rounds "${3:-1}" >&2
cd "$dir"
rm -rf fsm/testdata/replay
cp -r "$root/fsm/testdata/replay" fsm/testdata
go run -trimpath ./fsm/testdata/replay/print < logs
