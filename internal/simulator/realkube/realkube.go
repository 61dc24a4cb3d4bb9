// Package realkube runs a real Kubernetes control plane for tests: etcd, kube-apiserver, kube-controller-manager and
// kube-scheduler, each as a process that listens only on loopback. It has no kubelets; package kubeapi simulates them.
//
// The programs get the settings of Talos, including its Pod Security defaults, but shorter timers. etcd's data is not
// durable. The product does not link this package.
package realkube

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"
)

// Options configures a control plane.
type Options struct {
	Programs string // their directory; see Programs
	// Workloads gets all calls of the API server to Services, kubelets and webhooks, whose addresses are simulated and
	// must never be dialed. If it is nil, they get status 404.
	Workloads      http.Handler
	APIServerFlags []string // override the defaults
}

// ControlPlane is a running etcd and API server. Its methods are safe for concurrent use, except that those
// which stop or start it, and Snapshot, must not overlap.
type ControlPlane struct {
	options             Options
	dir                 string // for configuration, data and logs
	api, etcd, etcdPeer string // host:port
	transport           *http.Transport
	closers             []io.Closer
	stopServers         func() error
	snapshots           int
}

// Start starts etcd and the API server, and waits until they are ready. They run until Close.
func Start(ctx context.Context, o Options) (*ControlPlane, error) {
	dir, err := os.MkdirTemp("", "realkube-")
	if err != nil {
		return nil, err
	}
	c := &ControlPlane{options: o, dir: dir, stopServers: func() error { return nil }}
	if err := c.start(ctx); err != nil {
		return nil, errors.Join(fmt.Errorf("start Kubernetes: %w", err), c.Close())
	}
	return c, nil
}

func (c *ControlPlane) start(ctx context.Context) error {
	for _, address := range []*string{&c.api, &c.etcd, &c.etcdPeer} {
		lock, err := reservePort()
		if err != nil {
			return err
		}
		*address, c.closers = lock.LocalAddr().String(), append(c.closers, lock)
	}
	credentials, err := c.writeConfig()
	if err != nil {
		return err
	}
	c.transport = &http.Transport{TLSClientConfig: credentials.Clone(), ForceAttemptHTTP2: true}
	if err := c.serveEgress(credentials); err != nil {
		return err
	}
	return c.Restart(ctx)
}

// Close stops the servers and deletes their data. It returns an error if one of them had exited by itself.
func (c *ControlPlane) Close() error {
	errs := []error{c.stopServers()}
	for _, closer := range c.closers {
		errs = append(errs, closer.Close())
	}
	return errors.Join(append(errs, os.RemoveAll(c.dir))...)
}

// Stop stops etcd and the API server, and keeps their data for Restart and Restore. Stop the controllers first.
func (c *ControlPlane) Stop() error { return c.stopServers() }

// URL returns the address of the API server. It stays the same after a restart.
func (c *ControlPlane) URL() string { return "https://" + c.api }

func (c *ControlPlane) path(name string) string { return filepath.Join(c.dir, name) }

// Restart starts etcd and the API server after Stop, and waits until they are ready.
func (c *ControlPlane) Restart(ctx context.Context) error {
	running, cancel := context.WithCancel(context.WithoutCancel(ctx))
	servers, running := errgroup.WithContext(running)
	c.stopServers = func() error {
		cancel()
		defer c.transport.CloseIdleConnections()
		return servers.Wait()
	}
	servers.Go(func() error {
		return c.run(running, "etcd", "--data-dir=data", "--unsafe-no-fsync", "--log-level=error",
			"--listen-client-urls=http://"+c.etcd, "--advertise-client-urls=http://"+c.etcd,
			"--listen-peer-urls=http://"+c.etcdPeer)
	})
	servers.Go(func() error { return c.run(running, "kube-apiserver", c.apiServerFlags()...) })

	for !c.isReady(ctx) {
		select {
		case <-time.After(100 * time.Millisecond):
		case <-running.Done():
			return context.Cause(running)
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
	return nil
}

func (c *ControlPlane) apiServerFlags() []string {
	_, port, _ := net.SplitHostPort(c.api)
	return slices.Concat([]string{
		"--etcd-servers=http://" + c.etcd, "--bind-address=127.0.0.1", "--secure-port=" + port,
		"--advertise-address=192.0.2.1", "--endpoint-reconciler-type=none", "--egress-selector-config-file=egress.yaml",

		// As on Talos.
		"--anonymous-auth=false", "--allow-privileged", "--authorization-mode=Node,RBAC",
		"--enable-admission-plugins=NodeRestriction", "--admission-control-config-file=admission.yaml",
		"--service-cluster-ip-range=10.96.0.0/12",

		"--tls-cert-file=" + certFile, "--tls-private-key-file=" + keyFile,
		"--tls-sni-cert-key=" + certFile + "," + keyFile + ":" + serverName, // if APIServerFlags has other certificates
		"--token-auth-file=tokens.csv", "--requestheader-client-ca-file=" + certFile,
		"--requestheader-username-headers=" + userHeader, "--requestheader-group-headers=" + groupHeader,
		"--proxy-client-cert-file=" + certFile, "--proxy-client-key-file=" + keyFile,
		"--service-account-issuer=https://kubernetes.default.svc",
		"--service-account-key-file=" + keyFile, "--service-account-signing-key-file=" + keyFile,

		"--default-not-ready-toleration-seconds=30", "--default-unreachable-toleration-seconds=30",
	}, c.options.APIServerFlags)
}

func (c *ControlPlane) isReady(ctx context.Context) bool {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, "/readyz", nil)
	if err != nil {
		return false
	}
	response, err := c.Transport("admin", "system:masters").RoundTrip(request)
	return err == nil && response.Body.Close() == nil && response.StatusCode == http.StatusOK
}

// RunControllers runs the scheduler and the controller manager until ctx ends or one of them exits. rootCAs are
// published to pods. flags override those of the controller manager, which runs its default controllers.
func (c *ControlPlane) RunControllers(ctx context.Context, rootCAs []byte, flags ...string) error {
	if err := os.WriteFile(c.path("root-ca.crt"), rootCAs, 0o600); err != nil {
		return err
	}
	controllers, ctx := errgroup.WithContext(ctx)
	controllers.Go(func() error {
		// If the scheduler misses the event of a new volume, only this timer makes it try the pod again.
		return c.run(ctx, "kube-scheduler", "--config=scheduler.yaml", "--secure-port=0", "--pod-max-in-unschedulable-pods-duration=10s")
	})
	controllers.Go(func() error {
		return c.run(ctx, "kube-controller-manager", slices.Concat([]string{
			"--kubeconfig=kubeconfig", "--secure-port=0", "--leader-elect=false", "--flex-volume-plugin-dir=plugins",
			"--allocate-node-cidrs", "--cluster-cidr=10.244.0.0/16", "--service-cluster-ip-range=10.96.0.0/12",
			"--root-ca-file=root-ca.crt", "--service-account-private-key-file=" + keyFile,
			"--cluster-signing-cert-file=" + certFile, "--cluster-signing-key-file=" + keyFile,

			// The grace period leaves room for late heartbeats on a busy computer.
			"--node-monitor-period=500ms", "--node-monitor-grace-period=15s", "--node-eviction-rate=10",
			"--pvclaimbinder-sync-period=1s", "--attach-detach-reconcile-sync-period=2s",
			"--kube-api-qps=200", "--kube-api-burst=400",
		}, flags)...)
	})
	return controllers.Wait()
}
