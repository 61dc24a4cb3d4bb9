#!/usr/bin/env bash
# Builds the chart renderer for tests to bin/helm of the repository. Takes some 10 seconds once the program is compiled.
set -euo pipefail
here=$(cd "$(dirname "$0")" && pwd)
# shellcheck source=scripts/parts.sh
. "$here/../../scripts/parts.sh"

cd "$here"
use_cached "$here/../../bin/helm" build.sh main.go go.mod go.sum && exit 0
CGO_ENABLED=0 go build -trimpath -o "$out/helm" -ldflags '-s -w' .
cache_output
