package main

import (
	"bytes"
	"context"
	"log/slog"
	"net/http"
	"strings"
	"sync"
	"testing"

	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/rest"

	"github.com/talos-manager/talos-manager/internal/simulator"
	"github.com/talos-manager/talos-manager/internal/simulator/kubeapi"
	"github.com/talos-manager/talos-manager/internal/simulator/realkube"
	"github.com/talos-manager/talos-manager/internal/simulator/world"
)

// realKubernetes is the real control planes behind a lab's clusters.
type realKubernetes struct {
	programs, version string

	mu     sync.Mutex
	newest map[string]*realkube.ControlPlane // by cluster name
}

// newRealKubernetesLab is like newLabAtPace without servers. Create its clusters at the version of l.real.
func newRealKubernetesLab(t *testing.T, pace float64) *lab {
	t.Helper()
	k := &realKubernetes{newest: map[string]*realkube.ControlPlane{}}
	k.programs, k.version = realkube.Programs(t)
	l := newLabWith(t, simulator.Options{
		World: world.Options{
			Speed: pace, Logger: slog.New(slog.NewTextHandler(strictLog{t}, &slog.HandlerOptions{Level: slog.LevelWarn})),
		},
		NewKubernetes: func(w *world.World) *kubeapi.Kubernetes { return kubeapi.NewReal(w, k.start) },
	}, 0, 0)
	l.real = k
	return l
}

// strictLog is a test's log. An error in it, such as a crash of a real controller, fails the test.
type strictLog struct{ t *testing.T }

func (l strictLog) Write(line []byte) (int, error) {
	if bytes.Contains(line, []byte("level=ERROR")) {
		l.t.Fail()
	}
	return l.t.Output().Write(line)
}

func (k *realKubernetes) start(ctx context.Context, cluster string, pods http.Handler) (kubeapi.ControlPlane, error) {
	controlPlane, err := realkube.Start(ctx, realkube.Options{Programs: k.programs, Workloads: pods})
	if err != nil {
		return nil, err
	}
	name, _, _ := strings.Cut(cluster, "/") // the rest identifies its etcd
	k.mu.Lock()
	defer k.mu.Unlock()
	k.newest[name] = controlPlane
	return controlPlane, nil
}

// admin returns a client that reaches a cluster's API server directly, whatever happens to its nodes.
func (k *realKubernetes) admin(cluster string) *kubernetes.Clientset {
	k.mu.Lock()
	defer k.mu.Unlock()
	return kubernetes.NewForConfigOrDie(&rest.Config{
		Host: k.newest[cluster].URL(), Transport: k.newest[cluster].Transport("test", "system:masters"),
		QPS: -1, WarningHandler: rest.NoWarnings{},
	})
}

// A remoteAPI is something that the manager can be cut off from.
type remoteAPI string

const (
	talosAPI      remoteAPI = "talos"
	kubernetesAPI remoteAPI = "kubernetes"
	hetznerAPI    remoteAPI = "hetzner"
)

var remoteAPIs = []remoteAPI{talosAPI, kubernetesAPI, hetznerAPI}

// cutOff resets the connections of all other processes to an API, and refuses new ones, until reconnect is called.
func (l *lab) cutOff(api remoteAPI) (reconnect func()) {
	l.sim.World.Net.CutOff(func(addr string) bool {
		switch api {
		case talosAPI:
			return strings.HasSuffix(addr, ":50000")
		case kubernetesAPI:
			return strings.HasSuffix(addr, ":6443")
		}
		return addr == "cloud.sim:80" || addr == "robot.sim:80"
	})
	return func() { l.sim.World.Net.CutOff(nil) }
}
