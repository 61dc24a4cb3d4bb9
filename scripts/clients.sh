#!/usr/bin/env bash
# Downloads kubectl, talosctl, sops and Helm from conda-forge to bin/clients, for tests. Of these, Debian 12 has only
# kubectl, which is too old for the credential command. Only for Linux on amd64.
set -euo pipefail
cd "$(dirname "$0")"
# shellcheck source=scripts/parts.sh
. "$PWD/parts.sh"

use_cached "$PWD/../bin/clients" clients.sh && exit 0
fetch_conda kubernetes-client-1.34.3-h6950dcc_0 1d64241b9bc5bd6513094543b98e19ce80918b9df392cee6e001aebaafadcc8e kubectl
fetch_conda talosctl-1.12.6-hfc2019e_0 4a371913de786d5ec602f9431ec5710a81dc7f67d48ae23bd4ca284fd630bcff talosctl
fetch_conda go-sops-3.13.1-hfc2019e_1 598feb84ead805c0e51c23eda80f109448a697752a54e98972ed2d0200d3e2a9 sops
fetch_conda kubernetes-helm-4.2.0-h519d9b9_0 3ffe57d53a8e727ac8c896efad0c2cd334bda2aa9d79332a0b63beccbbff693b helm
cache_output
