package kube_test

import (
	"os"
	"sync"
	"testing"

	"github.com/talos-manager/talos-manager/internal/base/tier"
	"github.com/talos-manager/talos-manager/internal/remote/kube/kubetest"
)

// sharedServer is shared by one round of tests. With go test -count, each round starts with an empty cluster.
//
//nolint:gochecknoglobals // one for all tests; TestMain stops its server
var sharedServer struct {
	sync.Mutex
	server *kubetest.Server
	uses   map[string]bool // by the name of the test
}

func TestMain(m *testing.M) {
	tier.RaceAll()
	code := m.Run()
	if sharedServer.server != nil {
		sharedServer.server.Stop()
	}
	os.Exit(code)
}

// serverForRound returns the shared server, and replaces it when a test runs for the second time.
func serverForRound(t *testing.T) *kubetest.Server {
	sharedServer.Lock()
	defer sharedServer.Unlock()
	again := sharedServer.uses[t.Name()]
	if again {
		sharedServer.server.Stop()
	}
	if again || sharedServer.server == nil {
		sharedServer.server, sharedServer.uses = &kubetest.Server{}, map[string]bool{}
	}
	sharedServer.uses[t.Name()] = true
	return sharedServer.server
}

// newRealLab connects to a real kube-apiserver with etcd. Other tests' nodes may exist, so name nodes after the test.
func newRealLab(t *testing.T) *lab {
	t.Helper()
	server := serverForRound(t)
	server.RequireStarted(t)
	l := &lab{T: t, url: server.URL, ca: server.CA.ForTest(t), real: server}
	l.open()
	return l
}

// startControllers runs Kubernetes' controllers for a real cluster. The simulator always runs its own.
func (l *lab) startControllers() {
	l.Helper()
	if l.real != nil {
		l.real.StartControllers(l.T)
	}
}
