#!/usr/bin/env bash
# make e2e: the tests that need real Talos nodes. What they do to the cluster is in docs/development/how-to-add/release.md.
set -euo pipefail
if [ ! -r "${TALOS_E2E_CONFIG:-}" ]; then
	echo "TALOS_E2E_CONFIG has to name the talosconfig of a cluster whose nodes may reboot" >&2
	exit 2
fi
TALOS_E2E_CONFIG=$(realpath "$TALOS_E2E_CONFIG")
export TALOS_E2E_CONFIG
cd "$(dirname "$0")/.."

stations=${TALOS_E2E_STATIONS:-.} # the first one is needed by all others
exec go test -tags e2e -vet=off -count=1 -timeout 4h -v -run "^TestARealCluster\$/(it_is_taken_over|${stations// /_})" ./cmd/talos-manager
