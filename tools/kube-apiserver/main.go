// Command kube-apiserver runs a real Kubernetes API and its etcd in one process, for tests that must not rely on the simulator
// alone. It is only for tests: etcd listens on loopback without TLS, and its data is not durable.
//
//	kube-apiserver DIR
//	kube-apiserver DIR URL
//
// DIR holds ca.crt (the client CA), server.crt, server.key and accounts.key, and receives etcd's data. The first line on stdout
// is the URL. The API is ready a few seconds later, when /readyz succeeds.
//
// Given flags instead, it acts as the plain kube-apiserver.
//
// Given the URL of such an API, it runs controllers and a scheduler for it, authenticated by admin.crt and admin.key in DIR.
//
// It exits when stdin is closed, so it never outlives a killed test. It is also safe to kill.
package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"time"

	"go.etcd.io/etcd/server/v3/embed"
	"k8s.io/component-base/cli"
	"k8s.io/kubernetes/cmd/kube-apiserver/app"
)

func main() {
	if len(os.Args) > 1 && strings.HasPrefix(os.Args[1], "--") {
		os.Exit(cli.Run(app.NewAPIServerCommand()))
	}
	if len(os.Args) != 2 && len(os.Args) != 3 {
		fmt.Fprintln(os.Stderr, "usage: kube-apiserver DIR [URL]")
		os.Exit(2)
	}
	go func() {
		io.Copy(io.Discard, os.Stdin)
		os.Exit(0)
	}()
	fmt.Fprintln(os.Stderr, run(os.Args[1], os.Args[2:]))
	os.Exit(1)
}

func run(dir string, url []string) error {
	if len(url) > 0 {
		return runControllers(context.Background(), dir, url[0])
	}
	etcd, err := startEtcd(dir)
	if err != nil {
		return err
	}
	return runAPIServer(dir, etcd)
}

// startEtcd starts a single-member etcd and returns its client URL.
func startEtcd(dir string) (string, error) {
	client, err := freeURL()
	if err != nil {
		return "", err
	}
	peer, err := freeURL()
	if err != nil {
		return "", err
	}
	c := embed.NewConfig()
	c.Name, c.Dir = "test", filepath.Join(dir, "etcd")
	c.LogLevel, c.LogOutputs = "error", []string{"stderr"}
	c.ListenClientUrls, c.AdvertiseClientUrls = []url.URL{*client}, []url.URL{*client}
	c.ListenPeerUrls, c.AdvertisePeerUrls = []url.URL{*peer}, []url.URL{*peer}
	c.InitialCluster = c.InitialClusterFromName(c.Name)
	c.UnsafeNoFsync = true // test data need not survive a crash
	e, err := embed.StartEtcd(c)
	if err != nil {
		return "", fmt.Errorf("start etcd: %w", err)
	}
	select {
	case <-e.Server.ReadyNotify():
		return client.String(), nil
	case <-time.After(time.Minute):
		return "", errors.New("start etcd: not ready after a minute")
	}
}

// runAPIServer runs kube-apiserver until it fails. As on Talos, it allows no anonymous access.
func runAPIServer(dir, etcd string) error {
	u, err := freeURL()
	if err != nil {
		return err
	}
	u.Scheme = "https"
	fmt.Println(u)
	in := func(name string) string { return filepath.Join(dir, name) }
	cmd := app.NewAPIServerCommand()
	cmd.SetArgs([]string{
		"--etcd-servers=" + etcd,
		"--bind-address=127.0.0.1", "--secure-port=" + u.Port(), "--cert-dir=" + dir,
		"--tls-cert-file=" + in("server.crt"), "--tls-private-key-file=" + in("server.key"),
		"--client-ca-file=" + in("ca.crt"), "--anonymous-auth=false", "--allow-privileged=true",
		"--authorization-mode=Node,RBAC", "--enable-admission-plugins=NodeRestriction", "--disable-admission-plugins=ServiceAccount",
		"--endpoint-reconciler-type=none", "--service-cluster-ip-range=10.96.0.0/12",
		"--service-account-issuer=https://kubernetes.default.svc",
		"--service-account-key-file=" + in("accounts.key"), "--service-account-signing-key-file=" + in("accounts.key"),
	})
	return fmt.Errorf("kube-apiserver ended with code %d", cli.Run(cmd))
}

// portLocks keeps the locks of freeURL open until the process ends.
var portLocks []net.PacketConn

// freeURL returns a loopback URL with an unused port. The kernel may give an ephemeral port to any connection before we listen, so
// the range lies below those, and above that of package freeport. The UDP port of the same number is a lock across processes.
func freeURL() (u *url.URL, err error) {
	for port := 30000; port < 32768; port++ {
		address := fmt.Sprint("127.0.0.1:", port)
		var lock net.PacketConn
		if lock, err = net.ListenPacket("udp", address); err != nil {
			continue
		}
		var l net.Listener
		if l, err = net.Listen("tcp", address); err == nil {
			portLocks = append(portLocks, lock)
			return &url.URL{Scheme: "http", Host: address}, l.Close()
		}
		lock.Close()
	}
	return nil, err
}
