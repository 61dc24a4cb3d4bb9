// Package kubetest starts a real Kubernetes API for tests, with Kubernetes' own controllers and scheduler, and nodes whose pods answer.
package kubetest

import (
	"os"
	"path/filepath"
	"sync"
	"testing"

	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/tools/clientcmd"

	"github.com/talos-manager/talos-manager/internal/base/tier"
	"github.com/talos-manager/talos-manager/internal/simulator/realkube"
)

// Server is the real cluster that a test run shares, because starting one takes seconds. The zero value is ready to use and
// starts on the first call of RequireStarted.
type Server struct {
	URL     string
	Version string
	CA      *CA

	once         sync.Once
	controlPlane *realkube.ControlPlane
}

// RequireStarted starts the server if necessary and waits until it is ready. If the binary is missing, it skips the test, or fails it in CI.
func (s *Server) RequireStarted(t *testing.T) {
	t.Helper()
	tier.Integration(t, tier.KubeAPIServer)
	programs, version := realkube.Programs(t)
	s.once.Do(func() { s.start(t, programs, version) })
	if s.controlPlane == nil {
		t.Fatal("kube-apiserver did not start for an earlier test")
	}
}

func (s *Server) start(t *testing.T, programs, version string) {
	s.CA, s.Version = NewCA(t), version
	cert, key := s.CA.issueServerCert()
	// No controller creates the default accounts, and tests choose their own Pod Security.
	flags := []string{"--disable-admission-plugins=ServiceAccount", "--admission-control-config-file="}
	for flag, data := range map[string][]byte{
		"client-ca-file": s.CA.pem, "tls-cert-file": EncodePEM("CERTIFICATE", cert.Raw), "tls-private-key-file": keyPEM(t, key),
	} {
		path := filepath.Join(t.TempDir(), flag) // the server keeps what it has read, also after this test
		if err := os.WriteFile(path, data, 0o600); err != nil {
			t.Fatal(err)
		}
		flags = append(flags, "--"+flag+"="+path)
	}

	var err error
	s.controlPlane, err = realkube.Start(t.Context(), realkube.Options{Programs: programs, APIServerFlags: flags})
	if err != nil {
		t.Fatal(err)
	}
	s.URL = s.controlPlane.URL()
}

// Stop stops the server if it is running. It panics if the server had exited, because it may outlive all tests.
func (s *Server) Stop() {
	if s.controlPlane == nil {
		return
	}
	if err := s.controlPlane.Close(); err != nil {
		panic(err)
	}
}

// Admin returns a client-go clientset with administrator rights.
func (s *Server) Admin(t *testing.T) *kubernetes.Clientset {
	t.Helper()
	ca := s.CA.ForTest(t)
	config, err := clientcmd.RESTConfigFromKubeConfig(Kubeconfig(s.URL, ca, ca, "admin", "system:masters"))
	if err != nil {
		t.Fatal(err)
	}
	config.QPS, config.Burst = 1000, 1000
	c, err := kubernetes.NewForConfig(config)
	if err != nil {
		t.Fatal(err)
	}
	return c
}

// StartControllers runs the scheduler, and the controllers that matter for draining nodes, until the test ends.
func (s *Server) StartControllers(t *testing.T) {
	var running sync.WaitGroup
	t.Cleanup(running.Wait)
	running.Go(func() {
		err := s.controlPlane.RunControllers(t.Context(), s.CA.pem,
			"--controllers=deployment,replicaset,disruption,endpointslice,nodelifecycle",
			"--node-monitor-grace-period=1h", "--node-startup-grace-period=1h") // a Node sends no heartbeats
		if err != nil {
			t.Error(err)
		}
	})
}
