#!/usr/bin/env bash
# Builds Pebble, Let's Encrypt's CA for tests, to bin/pebble of the repository. Takes some 10 seconds the first time.
set -euo pipefail
here=$(cd "$(dirname "$0")" && pwd)
# shellcheck source=scripts/parts.sh
. "$here/../../scripts/parts.sh"

cd "$here"
use_cached "$here/../../bin/pebble" build.sh go.mod go.sum && exit 0
CGO_ENABLED=0 go build -trimpath -o "$out/" -ldflags '-s -w' github.com/letsencrypt/pebble/v2/cmd/pebble github.com/letsencrypt/pebble/v2/cmd/pebble-challtestsrv
cache_output
