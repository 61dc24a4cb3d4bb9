// Package kubetest starts a real Kubernetes API for tests, with Kubernetes' own controllers and scheduler, and nodes whose pods answer.
package kubetest

import (
	"bufio"
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/tools/clientcmd"

	"github.com/talos-manager/talos-manager/internal/skip"
	"github.com/talos-manager/talos-manager/internal/wait"
)

// binaryVariable names a kube-apiserver made by tools/kube-apiserver/build.sh that is not at its usual place.
const binaryVariable = "TALOS_MANAGER_KUBE_APISERVER"

// Server is the one real cluster of a test run; starting it takes seconds. Its zero value starts with the first test that needs it.
type Server struct {
	URL string
	CA  *Authority

	once  sync.Once
	dir   string // what it was given
	why   string // it is not there
	log   string
	ended chan struct{} // closed when the process has ended
	stop  func()
}

// Need starts it, unless it runs, and waits until it answers. Where the binary is missing, a developer's run goes on without; CI fails.
func (s *Server) Need(t *testing.T) {
	t.Helper()
	s.once.Do(func() { s.start(t) })
	if s.why != "" {
		skip.UnlessCI(t, "%s", s.why)
	}
	api := s.Admin(t).Discovery().RESTClient()
	if err := wait.Until(t.Context(), "the real Kubernetes API to be ready", 50*time.Millisecond, func(ctx context.Context) (bool, error) {
		s.Alive(t)
		said, err := api.Get().AbsPath("/readyz").DoRaw(ctx)
		return err == nil && string(said) == "ok", nil //nolint:nilerr // it starts
	}); err != nil {
		t.Fatal(err)
	}
}

// Stop ends it, if it runs.
func (s *Server) Stop() {
	if s.stop != nil {
		s.stop()
	}
}

// Alive ends the test if the server has ended.
func (s *Server) Alive(t *testing.T) {
	t.Helper()
	select {
	case <-s.ended:
		t.Fatal("kube-apiserver ended: ", s.said())
	default:
	}
}

// said is the end of what the server logged.
func (s *Server) said() string {
	data, _ := os.ReadFile(s.log)
	return string(data[max(0, len(data)-2000):])
}

// Admin is client-go itself, for an administrator.
func (s *Server) Admin(t *testing.T) *kubernetes.Clientset {
	t.Helper()
	ca := s.CA.For(t)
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

// binary is where the program of tools/kube-apiserver is, if it was built.
func binary() string {
	if path := os.Getenv(binaryVariable); path != "" {
		return path
	}
	root, _ := os.Getwd() // the directory of the package under test
	for ; root != filepath.Dir(root); root = filepath.Dir(root) {
		if _, err := os.Stat(filepath.Join(root, "go.mod")); err == nil {
			break
		}
	}
	return filepath.Join(root, "bin", "kube-apiserver", "kube-apiserver")
}

// Control has Kubernetes' own controllers and its scheduler look after it until the test ends.
func (s *Server) Control(t *testing.T) {
	t.Helper()
	cmd := exec.Command(binary(), s.dir, s.URL)
	if _, err := cmd.StdinPipe(); err != nil {
		t.Fatal(err)
	}
	said := &strings.Builder{}
	cmd.Stderr = said
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		cmd.Process.Kill()
		cmd.Wait()
		if text := said.String(); t.Failed() {
			t.Log("the controllers said: ", text[max(0, len(text)-2000):])
			t.Log("if they said how the program is used, it is older than this test: run tools/kube-apiserver/build.sh")
		}
	})
}

func (s *Server) start(t *testing.T) {
	if _, err := os.Stat(binary()); err != nil {
		s.why = "no real kube-apiserver: run tools/kube-apiserver/build.sh (minutes, once), or set " + binaryVariable
		return
	}

	dir, err := os.MkdirTemp("", "kube-apiserver-")
	if err != nil {
		t.Fatal(err)
	}
	s.dir, s.CA = dir, NewAuthority(t)
	cert, key := s.CA.server()
	admin, adminKey := s.CA.client("admin", "system:masters")
	for name, data := range map[string][]byte{
		"ca.crt": s.CA.pem, "server.crt": PEM("CERTIFICATE", cert.Raw), "server.key": keyPEM(t, key),
		"accounts.key": keyPEM(t, NewKey(t)), "admin.crt": PEM("CERTIFICATE", admin.Raw), "admin.key": keyPEM(t, adminKey),
	} {
		if err := os.WriteFile(filepath.Join(dir, name), data, 0o600); err != nil {
			t.Fatal(err)
		}
	}

	cmd := exec.Command(binary(), dir)
	if _, err := cmd.StdinPipe(); err != nil { // it ends when this closes, however we end
		t.Fatal(err)
	}
	log, err := os.Create(filepath.Join(dir, "log"))
	if err != nil {
		t.Fatal(err)
	}

	cmd.Stderr = log
	out, err := cmd.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}

	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	s.log, s.ended = log.Name(), make(chan struct{})
	line, _ := bufio.NewReader(out).ReadString('\n')

	go func() { defer close(s.ended); cmd.Wait() }()
	s.stop = func() { cmd.Process.Kill(); <-s.ended; log.Close(); os.RemoveAll(dir) }
	if s.URL = strings.TrimSpace(line); s.URL == "" {
		<-s.ended
		s.why = "kube-apiserver did not start: " + s.said()
		t.Fatal(s.why)
	}
}
