#!/usr/bin/env bash
# bench-tests.sh tests|ci: measures a first make build, and then make test or .ci/run, with empty caches. Downloaded Go
# modules and installed Debian packages are reused.
set -euo pipefail
cd "$(dirname "$0")/.."

work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
go build -o "$work/cputime" ./test/cputime
rm -f bin/talos-manager

export GOCACHE=$work/go-build XDG_CACHE_HOME=$work/cache CPUTIME=$work/cputime CPUTIME_LOG=$work/log
export GOFLAGS="${GOFLAGS:-} -toolexec=$CPUTIME -exec=$CPUTIME" TEST_RESULTS=$work/totals
bash scripts/job.sh build 'make build'
if [ "$1" = ci ]; then
	bash scripts/job.sh ci 'bash .ci/run'
else
	bash scripts/job.sh test 'make test'
fi

echo
"$CPUTIME" -report
echo
cat "$TEST_RESULTS"
! grep -q ^FAIL "$TEST_RESULTS"
