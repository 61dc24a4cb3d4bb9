#!/usr/bin/env bash
# make lint. The tools are built from modules at fixed versions. make test runs vet, except on the e2e tests.
set -euo pipefail
cd "$(dirname "$0")/.."

bin=$PWD/bin
mkdir -p "$bin"
(cd tools/lint && go build -ldflags '-s -w' -o "$bin/" tool)

echo "vet"
go vet -tags e2e ./cmd/...
echo "gofumpt"
unformatted=$(git ls-files '*.go' | grep -v '_templ\.go$' | xargs "$bin/gofumpt" -l)
if [ -n "$unformatted" ]; then
	printf 'not formatted (gofumpt -w):\n%s\n' "$unformatted" >&2
	exit 1
fi
echo "staticcheck"
"$bin/staticcheck" -tags e2e ./...
echo "shellcheck"
git ls-files '*.sh' .ci/run | xargs shellcheck -x
echo "templates"
generated=$(mktemp -d)
trap 'rm -rf "$generated"' EXIT
cp -R go.mod internal/serve/web "$generated"
(cd tools/templ && go tool templ generate -log-level error -path "$generated/web")
if ! diff -rq internal/serve/web "$generated/web" >&2; then
	echo "the generated templates are out of date: run make generate" >&2
	exit 1
fi
