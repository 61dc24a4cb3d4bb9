#!/usr/bin/env bash
# To be sourced: flags for tests and vet, which spend more time on compiling most packages than on running them.

# With -trimpath, clones in different folders share Go's build cache. Only debuggers read DWARF; stack traces do not need it.
quick=(-trimpath -gcflags=all=-dwarf=false)
# Inlining takes a quarter of the compiler's time. It stays where tests and linters compute: in the standard library, SQLite, YAML,
# gRPC and compression. The last pattern that matches a package wins.
for prefix in github.com k8s.io sigs.k8s.io go.etcd.io go.opentelemetry.io gonum.org; do quick+=("'-gcflags=$prefix/...=-dwarf=false -l'"); done
for prefix in github.com/klauspost github.com/ulikunitz; do quick+=("-gcflags=$prefix/...=-dwarf=false"); done
GOFLAGS="$(go env GOFLAGS) ${quick[*]}"
# Without cgo, tests build the same source files as the shipped program. Only the race detector needs cgo.
export GOFLAGS CGO_ENABLED=0
