#!/usr/bin/env bash
# job.sh NAME RECIPE: the shell of scripts/test.mk. It runs a job, and prints its result and its times. If TEST_RESULTS
# names a file, it also adds them there, and succeeds: make would not start the jobs that wait for a failed one.
export TEST_JOB=$1
TIMEFORMAT='%0R s, %0U + %0S s of CPU time'
result=ok
exec 8>&1 9>&2 # make keeps its job slots in lower descriptors
times=$({ time bash -euo pipefail -c "$2" >&8 2>&9 8>&- 9>&-; } 2>&1) || result=FAIL
printf '%-4s  %-13s  %s\n' "$result" "$1" "$times" | tee -a "${TEST_RESULTS:-/dev/null}"
[ "$result" = ok ] || [ -n "${TEST_RESULTS:-}" ]
