#!/usr/bin/env bash
# make lint. The tools are built from modules at fixed versions.
set -euo pipefail
cd "$(dirname "$0")/.."

bin=$PWD/bin
mkdir -p "$bin"
(cd tools/lint && go build -ldflags '-s -w' -o "$bin/" tool)

# sources PATTERN lists files without Git, because an export has no history.
sources() {
	find . \( -name '.?*' -o -name node_modules -o -path ./bin -o -path ./dist -o -path ./talos-manager-demo \) -prune \
		-o -type f -name "$1" -print
}

echo "vet"
go vet -tags e2e ./...
echo "unhandled errors and long lines in new files"
go test -C tools/lint -vet=off ./newfiles
"$bin/newfiles" .
echo "gofumpt"
unformatted=$(sources '*.go' | grep -v '_templ\.go$' | xargs "$bin/gofumpt" -l)
if [ -n "$unformatted" ]; then
	printf 'not formatted (gofumpt -w):\n%s\n' "$unformatted" >&2
	exit 1
fi
echo "staticcheck"
"$bin/staticcheck" -tags e2e ./...
echo "shellcheck"
sources '*.sh' | xargs shellcheck -x .ci/run
echo "templates"
generated=$(mktemp -d)
trap 'rm -rf "$generated"' EXIT
cp -R go.mod internal/serve/web "$generated"
(cd tools/templ && go tool templ generate -log-level error -path "$generated/web")
if ! diff -rq internal/serve/web "$generated/web" >&2; then
	echo "the generated templates are out of date: run make generate" >&2
	exit 1
fi
