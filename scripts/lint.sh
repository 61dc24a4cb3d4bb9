#!/usr/bin/env bash
# Vet, format, static analysis, shell scripts; of all packages, or of the given ones. The tools are built from modules at
# fixed versions.
set -euo pipefail
cd "$(dirname "$0")/.."

packages=("${@:-./...}")
bin=$PWD/bin
mkdir -p "$bin"
(cd tools/lint && go build -ldflags '-s -w' -o "$bin/" tool)

# shellcheck source=scripts/quick.sh
. scripts/quick.sh

echo "vet"
go vet -tags e2e "${packages[@]}"
echo "gofumpt"
unformatted=$(git ls-files '*.go' | grep -v '_templ\.go$' | xargs "$bin/gofumpt" -l)
if [ -n "$unformatted" ]; then
	printf 'not formatted (gofumpt -w):\n%s\n' "$unformatted" >&2
	exit 1
fi
echo "staticcheck"
"$bin/staticcheck" -tags e2e "${packages[@]}"
echo "shellcheck"
git ls-files '*.sh' .ci/run | xargs shellcheck -x
