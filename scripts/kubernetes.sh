#!/usr/bin/env bash
# Puts a real Kubernetes control plane into bin/kubernetes, for tests. Only for Linux on amd64. Kubernetes comes from
# conda-forge. etcd is built, because conda-forge's is too old and lacks etcdutl.
set -euo pipefail
cd "$(dirname "$0")"
# shellcheck source=scripts/parts.sh
. "$PWD/parts.sh"

use_cached "$PWD/../bin/kubernetes" kubernetes.sh ../tools/etcd/go.{mod,sum} && exit 0
fetch_conda kubernetes-server-1.34.3-h6950dcc_0 631a0431adb3dde7c9599b4dc0f8b8b2c53d2c7bb3b1dc558f66adef0024c907 \
	kube-apiserver kube-controller-manager kube-scheduler
CGO_ENABLED=0 go -C ../tools/etcd build -trimpath -ldflags '-s -w' -o "$out/etcd" go.etcd.io/etcd/server/v3
CGO_ENABLED=0 go -C ../tools/etcd build -trimpath -ldflags '-s -w' -o "$out/etcdutl" go.etcd.io/etcd/etcdutl/v3
cache_output
