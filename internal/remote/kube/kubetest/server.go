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

	"github.com/talos-manager/talos-manager/internal/base/tier"
	"github.com/talos-manager/talos-manager/internal/base/wait"
)

// binaryEnv overrides the path of the kube-apiserver that tools/kube-apiserver/build.sh builds.
const binaryEnv = "TALOS_MANAGER_KUBE_APISERVER"

// Server is the real cluster that a test run shares, because starting one takes seconds. The zero value is ready to use and
// starts on the first call of RequireStarted.
type Server struct {
	URL string
	CA  *CA

	once       sync.Once
	dir        string // holds its certificates and log
	skipReason string // why it could not be started
	logPath    string
	ended      chan struct{} // closed when the process has ended
	stop       func()
}

// RequireStarted starts the server if necessary and waits until it is ready. If the binary is missing, it skips the test, or fails it in CI.
func (s *Server) RequireStarted(t *testing.T) {
	t.Helper()
	tier.Integration(t, tier.KubeAPIServer)
	s.once.Do(func() { s.start(t) })
	if s.skipReason != "" {
		tier.Missing(t, "%s", s.skipReason)
	}
	api := s.Admin(t).Discovery().RESTClient()
	if err := wait.Until(t.Context(), "the real Kubernetes API to be ready", 50*time.Millisecond, func(ctx context.Context) (bool, error) {
		s.RequireAlive(t)
		body, err := api.Get().AbsPath("/readyz").DoRaw(ctx)
		return err == nil && string(body) == "ok", nil //nolint:nilerr // it starts
	}); err != nil {
		t.Fatal(err)
	}
}

// Stop stops the server if it is running.
func (s *Server) Stop() {
	if s.stop != nil {
		s.stop()
	}
}

// RequireAlive fails the test if the server has exited.
func (s *Server) RequireAlive(t *testing.T) {
	t.Helper()
	select {
	case <-s.ended:
		t.Fatal("kube-apiserver ended: ", s.logTail())
	default:
	}
}

func (s *Server) logTail() string {
	data, _ := os.ReadFile(s.logPath)
	return string(data[max(0, len(data)-2000):])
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

// binaryPath returns the path of the program built from tools/kube-apiserver. The file may not exist.
func binaryPath() string {
	if path := os.Getenv(binaryEnv); path != "" {
		return path
	}
	return tier.Path("bin/kube-apiserver/kube-apiserver")
}

// StartControllers runs Kubernetes' controllers and scheduler until the test ends.
func (s *Server) StartControllers(t *testing.T) {
	t.Helper()
	cmd := exec.Command(binaryPath(), s.dir, s.URL)
	if _, err := cmd.StdinPipe(); err != nil {
		t.Fatal(err)
	}
	stderr := &strings.Builder{}
	cmd.Stderr = stderr
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		cmd.Process.Kill()
		cmd.Wait()
		if text := stderr.String(); t.Failed() {
			t.Log("the controllers said: ", text[max(0, len(text)-2000):])
			t.Log("if they said how the program is used, it is older than this test: run tools/kube-apiserver/build.sh")
		}
	})
}

func (s *Server) start(t *testing.T) {
	if _, err := os.Stat(binaryPath()); err != nil {
		s.skipReason = "no real kube-apiserver: run tools/kube-apiserver/build.sh (minutes, once), or set " + binaryEnv
		return
	}

	dir, err := os.MkdirTemp("", "kube-apiserver-")
	if err != nil {
		t.Fatal(err)
	}
	s.dir, s.CA = dir, NewCA(t)
	cert, key := s.CA.issueServerCert()
	admin, adminKey := s.CA.issueClientCert("admin", "system:masters")
	for name, data := range map[string][]byte{
		"ca.crt": s.CA.pem, "server.crt": EncodePEM("CERTIFICATE", cert.Raw), "server.key": keyPEM(t, key),
		"accounts.key": keyPEM(t, NewKey(t)), "admin.crt": EncodePEM("CERTIFICATE", admin.Raw), "admin.key": keyPEM(t, adminKey),
	} {
		if err := os.WriteFile(filepath.Join(dir, name), data, 0o600); err != nil {
			t.Fatal(err)
		}
	}

	cmd := exec.Command(binaryPath(), dir)
	if _, err := cmd.StdinPipe(); err != nil { // it exits when stdin closes, however the test process ends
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
	s.logPath, s.ended = log.Name(), make(chan struct{})
	line, _ := bufio.NewReader(out).ReadString('\n')

	go func() { defer close(s.ended); cmd.Wait() }()
	s.stop = func() { cmd.Process.Kill(); <-s.ended; log.Close(); os.RemoveAll(dir) }
	if s.URL = strings.TrimSpace(line); s.URL == "" {
		<-s.ended
		s.skipReason = "kube-apiserver did not start: " + s.logTail()
		t.Fatal(s.skipReason)
	}
}
