#!/usr/bin/env bash
# Makes a release in dist/: programs for Linux and macOS, packages for Debian, the Helm chart, what it is made of (SBOM), and checksums.
# VERSION names it, TARGETS are other systems, DIST another folder, BUILD other flags for Go.
set -euo pipefail
cd "$(dirname "$0")/.."
version=${VERSION:-$(git describe --tags --always --dirty)}
dist=$(realpath -m "${DIST:-dist}")
read -r -a targets <<<"${TARGETS:-linux/amd64 linux/arm64 darwin/amd64 darwin/arm64}"

read -r -a flags <<<"${BUILD--trimpath}"

rm -rf "$dist"
mkdir -p "$dist"
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
(cd tools/release && GOOS='' GOARCH='' go build -ldflags '-s -w' -o "$work/sbom" github.com/CycloneDX/cyclonedx-gomod/cmd/cyclonedx-gomod)

number=$(bash scripts/debian-version.sh "$version")

# debian packs a program with its unit.
debian() {
	local program=$1 architecture=$2
	local root=$work/$architecture
	install -D -m 755 "$program" "$root/usr/bin/talos-manager"
	install -D -m 644 deploy/systemd/talos-manager.service "$root/lib/systemd/system/talos-manager.service"
	install -D -m 600 deploy/debian/env "$root/etc/talos-manager/env"
	install -D -m 644 LICENSE "$root/usr/share/doc/talos-manager/copyright"
	install -D -m 755 deploy/debian/postinst "$root/DEBIAN/postinst"
	install -D -m 755 deploy/debian/prerm "$root/DEBIAN/prerm"
	echo /etc/talos-manager/env >"$root/DEBIAN/conffiles"
	cat >"$root/DEBIAN/control" <<END
Package: talos-manager
Version: $number
Architecture: $architecture
Maintainer: Talos Manager <https://github.com/talos-manager/talos-manager>
Section: admin
Priority: optional
Installed-Size: $(du -sk "$root" | cut -f 1)
Recommends: ca-certificates
Homepage: https://github.com/talos-manager/talos-manager
Description: provisions and manages Talos Linux clusters on Hetzner
 It installs, upgrades, repairs and backs up Talos Linux Kubernetes clusters
 on Hetzner dedicated and Cloud servers, with a web console, REST API and CLI.
END
	dpkg-deb --root-owner-group -Zgzip --build "$root" "$dist/talos-manager_${number}_$architecture.deb" >/dev/null
}

for target in "${targets[@]}"; do
	os=${target%/*} architecture=${target#*/}
	program=$dist/talos-manager-$version-$os-$architecture
	echo "build $target"
	CGO_ENABLED=0 GOOS=$os GOARCH=$architecture go build "${flags[@]}" -ldflags "-s -w -X main.version=$version" -o "$program" ./cmd/talos-manager
	"$work/sbom" bin -json -version "$version" -output "$program.sbom.json" "$program" 2>/dev/null
	if [ "$os" = linux ] && command -v dpkg-deb >/dev/null; then
		debian "$program" "$architecture"
	fi
done
tar -C deploy/helm --owner 0 --group 0 -czf "$dist/talos-manager-chart.tgz" talos-manager
(cd "$dist" && sha256sum -- * >SHA256SUMS)
ls -lh "$dist"
