#!/usr/bin/env bash
# Builds the real kube-apiserver that tests use, with etcd, controllers and a scheduler inside, to bin/kube-apiserver of the
# repository, and etcd's own programs beside it. The result is cached. Takes some 400 seconds of a
# processor the first time, and about 160 MB.
set -euo pipefail
here=$(cd "$(dirname "$0")" && pwd)
# shellcheck source=scripts/parts.sh
. "$here/../../scripts/parts.sh"

cd "$here"
use_cached "$here/../../bin/kube-apiserver" build.sh main.go controllers.go go.mod go.sum && exit 0
version=v1.36.3
base=k8s.io/component-base/version
CGO_ENABLED=0 go build -trimpath -o "$out/kube-apiserver" -ldflags "-s -w \
	-X $base.gitVersion=$version -X $base.gitMajor=1 -X $base.gitMinor=36 -X $base.gitTreeState=clean" .
CGO_ENABLED=0 go build -trimpath -o "$out/etcd" -ldflags '-s -w' go.etcd.io/etcd/server/v3
CGO_ENABLED=0 go build -trimpath -o "$out/etcdutl" -ldflags '-s -w' go.etcd.io/etcd/etcdutl/v3
cache_output
