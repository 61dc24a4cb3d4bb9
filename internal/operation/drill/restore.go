package drill

import (
	"context"
	stdx509 "crypto/x509"
	"errors"
	"net"
	"time"

	"github.com/siderolabs/crypto/x509"

	"github.com/talos-manager/talos-manager/internal/base/wait"
	"github.com/talos-manager/talos-manager/internal/fleet"
)

const (
	loopback     = "127.0.0.1"
	startTimeout = 10 * time.Minute // per program; allows for a large snapshot on a slow disk
	pollInterval = 200 * time.Millisecond
	certValidity = 24 * time.Hour
)

// outboundKeyPrefixes are the etcd keys that make an API server call other services or reject its own first writes: peer and
// aggregated API servers, and admission hooks. They are deleted from the copy.
var outboundKeyPrefixes = []string{
	"/registry/apiregistration.k8s.io/apiservices/", "/registry/mutatingwebhookconfigurations/", "/registry/validatingwebhookconfigurations/",
	"/registry/mutatingadmissionpolic", "/registry/validatingadmissionpolic", "/registry/leases/", "/registry/masterleases/", "/registry/peerserverleases/",
}

// restoreAndCountOnce restores the snapshot, starts both programs, counts the objects and stops the programs.
func (w *Workspace) restoreAndCountOnce(ctx context.Context, p ControlPlane, snapshot string, etcd, api binaries, result *Result) error {
	ports, err := w.ports(3)
	if err != nil {
		return err
	}
	etcdClient, kubeClient, err := w.writeCredentials(p, ports)
	if err != nil {
		return err
	}
	etcdProcess, err := w.startEtcd(ctx, etcd, snapshot, etcdClient, "https://"+net.JoinHostPort(loopback, ports[2]))
	if err != nil {
		return err
	}
	defer etcdProcess.stop()

	server, err := w.startProcess("kube-apiserver", api.path("kube-apiserver"), "--etcd-servers="+etcdClient.baseURL,
		"--etcd-cafile="+w.path("etcd-ca.crt"), "--etcd-certfile="+w.path("etcd.crt"), "--etcd-keyfile="+w.path("etcd.key"),
		"--bind-address="+loopback, "--advertise-address="+loopback, "--secure-port="+ports[1], "--endpoint-reconciler-type=none",
		"--tls-cert-file="+w.path("api.crt"), "--tls-private-key-file="+w.path("api.key"), "--client-ca-file="+w.path("ca.crt"), "--anonymous-auth=false",
		"--authorization-mode=RBAC", "--service-cluster-ip-range="+p.serviceCIDRs, "--service-account-issuer=https://kubernetes.default.svc",
		"--service-account-key-file="+w.path("accounts.key"), "--service-account-signing-key-file="+w.path("accounts.key"),
		"--encryption-provider-config="+w.path("encryption.yaml"))
	if err != nil {
		return err
	}
	defer server.stop()
	return w.waitUntilReady(ctx, server, func(ctx context.Context) (err error) {
		for kind, n := range map[string]*int{"namespaces": &result.Namespaces, "nodes": &result.Nodes, "secrets": &result.Secrets} {
			if *n, err = kubeClient.countObjects(ctx, kind); err != nil {
				return err
			}
		}
		return nil
	})
}

// startEtcd starts a member with the snapshot's data and deletes outboundKeyPrefixes.
func (w *Workspace) startEtcd(ctx context.Context, etcd binaries, snapshot string, client apiClient, peerURL string) (*process, error) {
	if err := w.restoreSnapshot(ctx, etcd, snapshot, peerURL); err != nil {
		return nil, err
	}
	etcdProcess, err := w.startProcess("etcd", etcd.path("etcd"), "--name=drill", "--data-dir="+w.path("data"), "--unsafe-no-fsync",
		"--listen-client-urls="+client.baseURL, "--advertise-client-urls="+client.baseURL, "--listen-peer-urls="+peerURL, "--initial-advertise-peer-urls="+peerURL,
		"--initial-cluster=drill="+peerURL, "--client-cert-auth", "--peer-client-cert-auth",
		"--cert-file="+w.path("etcd.crt"), "--key-file="+w.path("etcd.key"), "--trusted-ca-file="+w.path("etcd-ca.crt"),
		"--peer-cert-file="+w.path("etcd.crt"), "--peer-key-file="+w.path("etcd.key"), "--peer-trusted-ca-file="+w.path("etcd-ca.crt"))
	if err != nil {
		return nil, err
	}
	err = w.waitUntilReady(ctx, etcdProcess, func(ctx context.Context) error { return client.call(ctx, "/health", nil, nil) })
	for _, prefix := range outboundKeyPrefixes {
		if err == nil {
			err = client.call(ctx, "/v3/kv/deleterange", prefixRange(prefix), nil) // etcd's JSON gateway
		}
	}
	if err != nil {
		etcdProcess.stop()
		return nil, err
	}
	return etcdProcess, nil
}

// prefixRange returns the etcd key range for a prefix.
func prefixRange(prefix string) map[string]any {
	end := []byte(prefix)
	end[len(end)-1]++
	return map[string]any{"key": []byte(prefix), "range_end": end}
}

// restoreSnapshot runs etcdutl to create a member's data folder from the snapshot.
func (w *Workspace) restoreSnapshot(ctx context.Context, etcd binaries, snapshot, peerURL string) error {
	if err := w.remove("data"); err != nil {
		return err
	}
	tool, err := w.startProcess("etcdutl", etcd.path("etcdutl"), "snapshot", "restore", w.path(snapshot), "--data-dir="+w.path("data"),
		"--name=drill", "--initial-cluster=drill="+peerURL, "--initial-advertise-peer-urls="+peerURL)
	if err != nil {
		return err
	}
	return tool.wait(ctx, w.dir)
}

// waitUntilReady polls probe until it succeeds, the process exits or startTimeout passes.
func (w *Workspace) waitUntilReady(ctx context.Context, p *process, probe func(context.Context) error) error {
	limited, cancel := context.WithTimeout(ctx, startTimeout)
	defer cancel()
	go func() { // stop waiting if the process exits
		select {
		case <-p.ended:
			cancel()
		case <-limited.Done():
		}
	}()
	var last error
	err := wait.Until(limited, p.name+" to respond", pollInterval, func(ctx context.Context) (bool, error) {
		err := probe(ctx)
		if errors.Is(err, errNotReady) {
			last = err
			return false, nil
		}
		return err == nil, err
	})
	if err == nil || ctx.Err() != nil || limited.Err() == nil {
		return err
	}
	select {
	case <-p.ended:
		return p.exitError(w.dir)
	default:
		return fleet.Errorf(fleet.Exhausted, "%s is not ready after %s: %w", p.name, fleet.FormatDuration(startTimeout), last).WithHint("try it on a machine that is less busy")
	}
}

// writeCredentials writes the certificates, keys and config of both programs, and returns a client for each. The backup's CAs
// sign all certificates.
func (w *Workspace) writeCredentials(p ControlPlane, ports []string) (etcdClient, kubeClient apiClient, err error) {
	member, err := issueCertificate(p.etcdCA, "drill")
	if err != nil {
		return etcdClient, kubeClient, err
	}
	server, err := issueCertificate(p.kubernetesCA, "kube-apiserver")
	if err != nil {
		return etcdClient, kubeClient, err
	}
	admin, err := issueCertificate(p.kubernetesCA, "drill", "system:masters")
	if err != nil {
		return etcdClient, kubeClient, err
	}
	for name, data := range map[string][]byte{
		"etcd-ca.crt": p.etcdCA.Crt, "etcd.crt": member.Crt, "etcd.key": member.Key, "ca.crt": p.kubernetesCA.Crt, "api.crt": server.Crt, "api.key": server.Key,
		"accounts.key": p.serviceAccountKey, "encryption.yaml": p.encryptionConfig,
	} {
		if err := w.writeFile(name, data); err != nil {
			return etcdClient, kubeClient, err
		}
	}
	if etcdClient, err = newAPIClient(ports[0], p.etcdCA.Crt, member); err != nil {
		return etcdClient, kubeClient, err
	}
	kubeClient, err = newAPIClient(ports[1], p.kubernetesCA.Crt, admin)
	return etcdClient, kubeClient, err
}

// issueCertificate returns a server and client certificate for the loopback address.
func issueCertificate(issuer *x509.PEMEncodedCertificateAndKey, name string, groups ...string) (*x509.PEMEncodedCertificateAndKey, error) {
	ca, err := x509.NewCertificateAuthorityFromCertificateAndKey(issuer)
	if err == nil {
		var pair *x509.KeyPair
		pair, err = x509.NewKeyPair(ca, x509.CommonName(name), x509.Organization(groups...), x509.IPAddresses([]net.IP{net.ParseIP(loopback)}),
			x509.NotBefore(time.Now().Add(-time.Minute)), x509.NotAfter(time.Now().Add(certValidity)), x509.KeyUsage(stdx509.KeyUsageDigitalSignature|stdx509.KeyUsageKeyEncipherment),
			x509.ExtKeyUsage([]stdx509.ExtKeyUsage{stdx509.ExtKeyUsageServerAuth, stdx509.ExtKeyUsageClientAuth}))
		if err == nil {
			return x509.NewCertificateAndKeyFromKeyPair(pair), nil
		}
	}
	return nil, invalidConfigError("one of its CAs cannot sign: " + err.Error())
}

// freePorts returns n loopback ports that are currently unused.
func freePorts(n int) (all []string, err error) {
	for range n {
		l, err := net.Listen("tcp", net.JoinHostPort(loopback, "0"))
		if err != nil {
			return nil, fleet.Errorf(fleet.Unavailable, "no free port on %s: %w", loopback, err).WithHint("try it on another machine")
		}
		defer l.Close()
		_, port, _ := net.SplitHostPort(l.Addr().String())
		all = append(all, port)
	}
	return all, nil
}
