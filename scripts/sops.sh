#!/usr/bin/env bash
# Installs sops from conda-forge to bin/sops of the repository, for tests. Takes some seconds the first time.
set -euo pipefail
cd "$(dirname "$0")"
# shellcheck source=scripts/parts.sh
. "$PWD/parts.sh"

use_cached "$PWD/../bin/sops" sops.sh && exit 0
micromamba create --yes --quiet --prefix "$out/env" --channel conda-forge go-sops=3.13.1
mv "$out/env/bin/sops" "$out/"
rm -rf "$out/env"
cache_output
