#!/usr/bin/env bash
# Makes kubernetes.db.gz anew: a snapshot of etcd of a real Kubernetes with three nodes, Secrets that are encrypted with the key below, and what has
# its API server call others. Needs what scripts/kubernetes.sh installs.
set -euo pipefail
cd "$(dirname "$0")"
bin=$(cd ../../../../bin/kubernetes && pwd -P)
dir=$(mktemp -d)
trap 'kill $(jobs -p) 2>/dev/null; wait; rm -rf "$dir"' EXIT

cat >"$dir/encryption.yaml" <<-END
	apiVersion: apiserver.config.k8s.io/v1
	kind: EncryptionConfiguration
	resources: [{resources: [secrets], providers: [{secretbox: {keys: [{name: key2, secret: $(tr -d '\n' <key)}]}}, {identity: {}}]}]
END
echo 'drill,drill,drill,system:masters' >"$dir/tokens"
openssl genrsa -out "$dir/accounts.key" 2048 2>/dev/null
"$bin/etcd" --data-dir "$dir/data" --listen-client-urls http://127.0.0.1:23790 --advertise-client-urls http://127.0.0.1:23790 \
	--listen-peer-urls http://127.0.0.1:23800 --initial-advertise-peer-urls http://127.0.0.1:23800 --initial-cluster default=http://127.0.0.1:23800 2>/dev/null &
etcd=$!
"$bin/kube-apiserver" --etcd-servers=http://127.0.0.1:23790 --bind-address=127.0.0.1 --secure-port=23791 --cert-dir="$dir" --endpoint-reconciler-type=none \
	--authorization-mode=RBAC --token-auth-file="$dir/tokens" --disable-admission-plugins=ServiceAccount --service-cluster-ip-range=10.96.0.0/12 --service-account-issuer=https://drill \
	--service-account-key-file="$dir/accounts.key" --service-account-signing-key-file="$dir/accounts.key" \
	--encryption-provider-config="$dir/encryption.yaml" 2>"$dir/log" &
api=$!
until [ "$(curl -sk -H 'Authorization: Bearer drill' https://127.0.0.1:23791/readyz)" = ok ]; do
	kill -0 $api
	sleep 1
done
post() { curl -sfk -H 'Authorization: Bearer drill' -o /dev/null -H 'Content-Type: application/yaml' --data-binary @- "https://127.0.0.1:23791/$1"; }

for n in 1 2 3; do post api/v1/nodes <<<"{apiVersion: v1, kind: Node, metadata: {name: control-plane-$n}}"; done
post api/v1/namespaces <<<'{apiVersion: v1, kind: Namespace, metadata: {name: shop}}'
for n in database mail; do post api/v1/namespaces/shop/secrets <<<"{apiVersion: v1, kind: Secret, metadata: {name: $n}, stringData: {password: open sesame}}"; done
post apis/apiregistration.k8s.io/v1/apiservices <<-'END'
	{apiVersion: apiregistration.k8s.io/v1, kind: APIService, metadata: {name: v1beta1.metrics.k8s.io},
	spec: {group: metrics.k8s.io, version: v1beta1, service: {name: metrics, namespace: shop}, groupPriorityMinimum: 100, versionPriority: 100, insecureSkipTLSVerify: true}}
END
post apis/admissionregistration.k8s.io/v1/validatingwebhookconfigurations <<-'END'
	{apiVersion: admissionregistration.k8s.io/v1, kind: ValidatingWebhookConfiguration, metadata: {name: all}, webhooks: [{name: all.example.com,
	clientConfig: {service: {name: judge, namespace: shop}}, rules: [{apiGroups: ['*'], apiVersions: ['*'], resources: ['*/*'], operations: ['*']}],
	sideEffects: None, admissionReviewVersions: [v1]}]}
END

kill -9 $api
kill $etcd
wait $etcd || true
"$bin/etcdutl" defrag --data-dir "$dir/data"
cp "$dir/data/member/snap/db" "$dir/db"
openssl dgst -sha256 -binary -out "$dir/sum" "$dir/db"
cat "$dir/db" "$dir/sum" | gzip -9n >kubernetes.db.gz
