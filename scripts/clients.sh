#!/usr/bin/env bash
# Downloads kubectl, talosctl and sops from conda-forge to bin/clients, for tests. Debian has no talosctl or sops, and the kubectl of
# Debian 12 is too old for the credential command. Only for Linux on amd64.
set -euo pipefail
cd "$(dirname "$0")"
# shellcheck source=scripts/parts.sh
. "$PWD/parts.sh"

use_cached "$PWD/../bin/clients" clients.sh && exit 0
while read -r program package sum; do
	curl --fail --silent --show-error --location --retry 3 --output "$out/package" "https://conda.anaconda.org/conda-forge/linux-64/$package.conda"
	sha256sum --check --quiet <<<"$sum  $out/package"
	unzip -p "$out/package" "pkg-$package.tar.zst" | tar --extract --zstd --directory "$out" --strip-components 1 "bin/$program"
	rm "$out/package"
done <<'END'
kubectl kubernetes-client-1.34.3-h6950dcc_0 1d64241b9bc5bd6513094543b98e19ce80918b9df392cee6e001aebaafadcc8e
talosctl talosctl-1.12.6-hfc2019e_0 4a371913de786d5ec602f9431ec5710a81dc7f67d48ae23bd4ca284fd630bcff
sops go-sops-3.13.1-hfc2019e_1 598feb84ead805c0e51c23eda80f109448a697752a54e98972ed2d0200d3e2a9
END
cache_output
