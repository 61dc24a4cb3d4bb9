// Package kube is a client for the Kubernetes API of one cluster. It lists nodes and why they are not Ready, sets labels and
// taints, cordons, drains and deletes nodes, and approves kubelet serving certificates. It binds the groups of the manager's roles.
//
// It rejects a kubeconfig that runs a program, reads files or trusts any server. It removes only the labels and taints that it
// is asked about, and never changes those owned by Talos (annotations talos.dev/owned-…), because Talos would change them
// back. It approves a certificate only for names and addresses that the caller knows to be the node's. It never deletes a pod
// against its disruption budget. It does not wait: callers poll.
package kube

import (
	"context"
	"errors"
	"net"
	"net/http"
	"time"

	certificates "k8s.io/client-go/kubernetes/typed/certificates/v1"
	core "k8s.io/client-go/kubernetes/typed/core/v1"
	policy "k8s.io/client-go/kubernetes/typed/policy/v1"
	storage "k8s.io/client-go/kubernetes/typed/storage/v1"
	"k8s.io/client-go/rest"
	"k8s.io/client-go/tools/clientcmd"
	"k8s.io/client-go/util/flowcontrol"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

// fieldManager identifies our changes in an object's managed fields.
const fieldManager = "talos-manager"

// Cluster is a client for the API of one Kubernetes cluster. It is safe for concurrent use. The caller must close it.
type Cluster struct {
	host         string
	timeout      time.Duration // of each API call
	core         *core.CoreV1Client
	certificates *certificates.CertificatesV1Client
	policy       *policy.PolicyV1Client
	storage      *storage.StorageV1Client
	transport    transport
}

type transport interface {
	http.RoundTripper
	CloseIdleConnections()
}

// Open returns a client for the kubeconfig's current context, without connecting yet. A nil dial uses the default dialer.
// fallbacks are other host:port addresses of the same API, tried when the kubeconfig's address does not answer at once.
// timeout limits each call: without etcd quorum, an API server holds requests for longer than an operation's time slice.
func Open(kubeconfig []byte, dial Dial, timeout time.Duration, fallbacks ...string) (*Cluster, error) {
	config, err := clientcmd.RESTConfigFromKubeConfig(kubeconfig)
	if err != nil {
		return nil, fleet.Errorf(fleet.Invalid, "read kubeconfig: %w", err)
	}
	if err := validateConfig(config); err != nil {
		return nil, err
	}
	config.UserAgent = fieldManager
	config.WarningHandler = rest.NoWarnings{} // the default one writes to stderr
	config.QPS, config.Burst = 50, 100
	return newCluster(config, dial, timeout, fallbacks)
}

// WithServer returns the kubeconfig with the server of every cluster set to url.
func WithServer(kubeconfig []byte, url string) ([]byte, error) {
	config, err := clientcmd.Load(kubeconfig)
	if err != nil {
		return nil, fleet.Errorf(fleet.Invalid, "read kubeconfig: %w", err)
	}
	for _, c := range config.Clusters {
		c.Server = url
	}
	return clientcmd.Write(*config)
}

// validateConfig rejects a kubeconfig that would run programs, read local files or skip certificate verification.
func validateConfig(config *rest.Config) error {
	hint := "pass a kubeconfig that embeds the CA and a client certificate or token"
	switch {
	case config.ExecProvider != nil || config.AuthProvider != nil:
		return fleet.Errorf(fleet.Invalid, "kubeconfig of %s uses an exec plugin", config.Host).WithHint("%s", hint)
	case config.CAFile+config.CertFile+config.KeyFile+config.BearerTokenFile != "":
		return fleet.Errorf(fleet.Invalid, "kubeconfig of %s refers to files", config.Host).WithHint("%s", hint)
	case config.Insecure:
		return fleet.Errorf(fleet.Invalid, "kubeconfig of %s does not verify the server's certificate", config.Host).WithHint("%s", hint)
	}
	return nil
}

// newCluster builds its own transport, because client-go never frees a shared transport that has a dialer.
func newCluster(config *rest.Config, dial Dial, timeout time.Duration, fallbacks []string) (*Cluster, error) {
	tlsConfig, err := rest.TLSConfigFor(config)
	if err != nil {
		return nil, fleet.Errorf(fleet.Invalid, "kubeconfig of %s: %w", config.Host, err)
	}
	t := &http.Transport{
		TLSClientConfig: tlsConfig, DialContext: dial, ForceAttemptHTTP2: true,
		TLSHandshakeTimeout: timeout, IdleConnTimeout: 90 * time.Second, MaxIdleConnsPerHost: 4,
		HTTP2: &http.HTTP2Config{SendPingTimeout: timeout / 2, PingTimeout: timeout / 2},
	}

	if dial == nil {
		t.Proxy = http.ProxyFromEnvironment
		t.DialContext = (&net.Dialer{Timeout: timeout, KeepAlive: 30 * time.Second}).DialContext
	}
	c := &Cluster{host: config.Host, timeout: timeout, transport: t}
	endpoints := &apiEndpoints{t.DialContext, tlsConfig, fallbacks, timeout}
	if len(fallbacks) > 0 {
		t.DialTLSContext = endpoints.dialFirst
	}
	if len(fallbacks) > 1 {
		c.transport = newFailover(t, endpoints)
	}

	wrapped, err := rest.HTTPWrappersForConfig(config, c.transport)
	if err != nil {
		return nil, fleet.Errorf(fleet.Invalid, "kubeconfig of %s: %w", config.Host, err)
	}

	// Link only the API groups that we use: the full clientset adds 10 MB to the program.
	client := &http.Client{Transport: wrapped}
	config.RateLimiter = flowcontrol.NewTokenBucketRateLimiter(config.QPS, config.Burst) // shared by all groups
	var errs [4]error
	c.core, errs[0] = core.NewForConfigAndClient(config, client)
	c.certificates, errs[1] = certificates.NewForConfigAndClient(config, client)
	c.policy, errs[2] = policy.NewForConfigAndClient(config, client)
	c.storage, errs[3] = storage.NewForConfigAndClient(config, client)
	if err := errors.Join(errs[:]...); err != nil {
		return nil, fleet.Errorf(fleet.Invalid, "kubeconfig of %s: %w", config.Host, err)
	}
	return c, nil
}

// Close closes idle connections.
func (c *Cluster) Close() { c.transport.CloseIdleConnections() }

// Version returns the API server's version, such as v1.36.3.
func (c *Cluster) Version(ctx context.Context) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, c.timeout)
	defer cancel()
	data, err := c.core.RESTClient().Get().AbsPath("/version").DoRaw(ctx)
	if err != nil {
		return "", c.wrapError(ctx, err, "get the version")
	}
	return parseVersion(data)
}

// CheckReady returns nil if the API server can serve requests. Without etcd, it still reports its version.
func (c *Cluster) CheckReady(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, c.timeout)
	defer cancel()
	if _, err := c.core.RESTClient().Get().AbsPath(readyPath).MaxRetries(0).DoRaw(ctx); err != nil {
		return c.wrapError(ctx, err, "check the readiness of the API server")
	}
	return nil
}
