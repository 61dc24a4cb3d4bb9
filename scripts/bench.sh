#!/usr/bin/env bash
# Prints figures: all benchmarks, or those of one name (start, sync, installs, render, facts, …), with their goals beside them.
# Their prerequisites are installed first. A benchmark that lacks one fails, because a missing figure would go unnoticed.
set -euo pipefail
cd "$(dirname "$0")/.."

packages=(./internal/cli/demo ./internal/serve/logs ./internal/store ./internal/workflow ./internal/serve/web ./internal/machineconfig ./internal/machineconfig/schema ./internal/serve/bootconfig ./internal/manage/patches ./internal/manage ./internal/operation/gitops ./internal/remote/rescue ./internal/operation/rollout ./internal/image/installer)
name=${1:-}
case $name in
'') pattern=. ;;
tests | ci) exec bash scripts/bench-tests.sh "$name" ;;
*) pattern="(?i)^Benchmark${name}" ;;
esac
bash scripts/setup.sh
export CI=true # nothing is skipped
known=$(find "${packages[@]}" -maxdepth 1 -name "*_test.go" -exec sed -n 's/^func Benchmark\([A-Za-z0-9]*\)(.*/\1/p' {} + | sort)
if ! grep -q -i "^$name" <<<"$known"; then
	printf 'there is no benchmark %s; there are: %s\n' "$name" "${known//$'\n'/, }" >&2
	exit 1
fi
status=$(mktemp)
trap 'rm -f "$status"' EXIT
{
	go test -run '^$' -bench "$pattern" -benchtime 1x -timeout 30m "${packages[@]}" 2>&1 &&
		echo 0 >"$status"
} | grep -v -E '^(PASS|ok|\?|goos|goarch|pkg|cpu)' || true # nothing to print is no failure
[ "$(cat "$status")" = 0 ]
