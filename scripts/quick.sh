#!/usr/bin/env bash
# To be sourced: compiles pages and routes without inlining, for tests and vet. Their code is long and generated, and takes three
# times as long with it.
quick=()
for package in web/... api; do quick+=("-gcflags=github.com/talos-manager/talos-manager/internal/$package=-l"); done
# With -trimpath, clones in different folders share Go's build cache.
GOFLAGS="$(go env GOFLAGS) -trimpath ${quick[*]}"
# Without cgo, tests share compiled packages with the shipped program, its image and the tools. Only the race detector needs cgo.
export GOFLAGS CGO_ENABLED=0
