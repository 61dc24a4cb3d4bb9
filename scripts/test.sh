#!/usr/bin/env bash
# make test: runs the jobs of scripts/test.mk. Three run at a time on two cores, because many tests wait for half of their time.
# Two more have a low priority, and run when the others wait.
set -euo pipefail
cd "$(dirname "$0")/.."

# shellcheck source=scripts/quick.sh
. scripts/quick.sh
# The linters and the tests need a seventh less processor time if they collect garbage less often.
export GOGC=400 GOMEMLIMIT=3GiB
# Most runs of the compiler, the linker and vet end before they need to collect any.
export GOFLAGS="$GOFLAGS '-toolexec=env GOGC=off GOMEMLIMIT=1500MiB'"

# Databases and disks of tests are in memory if there is room.
if [ -w /dev/shm ] && ! grep -q " /dev/shm .*noexec" /proc/mounts && [ "$(df --output=avail -BG /dev/shm | tail -n 1 | tr -dc 0-9)" -ge 8 ]; then
	TMPDIR=$(mktemp -d /dev/shm/talos-manager.XXXX)
	chmod 755 "$TMPDIR" # Postgres runs as another user
	export TMPDIR
	trap 'rm -rf "$TMPDIR"' EXIT
fi

make -f scripts/test.mk --no-print-directory --silent --keep-going --jobs=5 "$@"
