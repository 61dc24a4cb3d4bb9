package drill

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"fmt"
	"maps"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/talos-manager/talos-manager/internal/base/wait"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/operation/drill/drilltest"
	"github.com/talos-manager/talos-manager/internal/simulator/registry"
)

// openWorkspace returns a workspace with a real cluster's snapshot in it.
func openWorkspace(t *testing.T, dir string) *Workspace {
	t.Helper()
	w, err := Open(dir)
	if err != nil {
		t.Fatal(err)
	}
	w.Logf = t.Logf
	if err := w.writeFile("etcd.db", drilltest.Snapshot(t)); err != nil {
		t.Fatal(err)
	}
	return w
}

func newControlPlane(t *testing.T, etcd, api, key string) ControlPlane {
	t.Helper()
	p, err := ParseControlPlane(drilltest.ControlPlaneConfig(t, etcd, api, key), Versions{})
	if err != nil {
		t.Fatal(err)
	}
	return p
}

// With the wrong encryption key a cluster starts but is useless. A taken port is retried. The command's test covers a successful restore.
func TestUndecryptableSecretsFailADrill(t *testing.T) {
	server, at := drilltest.StartRegistry(t)
	etcd, api := drilltest.PushRealImages(t, at)
	dir := t.TempDir()
	r := openWorkspace(t, dir)
	taken, err := net.Listen("tcp", loopback+":0")
	if err != nil {
		t.Fatal(err)
	}
	defer taken.Close()
	tries := 0
	r.ports = func(n int) ([]string, error) {
		all, err := freePorts(n)
		if tries++; tries == 1 {
			_, all[0], _ = net.SplitHostPort(taken.Addr().String())
		}
		return all, err
	}
	p := newControlPlane(t, etcd, api, strings.Repeat("A", 43)+"=")
	_, err = r.RestoreAndCount(t.Context(), p, "etcd.db")
	if fleet.KindOf(err) != fleet.Invalid || !strings.Contains(err.Error(), "keys in the backup cannot decrypt the secrets") || tries != 2 {
		t.Fatalf("after %d tries it says %v", tries, err)
	}

	server.Close() // the images are cached now
	r.assertNoOutboundKeys(t, p)
	stopped, stop := context.WithCancel(t.Context())
	r.Logf = func(format string, args ...any) {
		if strings.HasPrefix(format, "fetch") {
			t.Errorf(format, args...)
		}
	}
	r.ports = func(n int) ([]string, error) { stop(); return freePorts(n) }
	if _, err = r.RestoreAndCount(stopped, p, "etcd.db"); !errors.Is(err, context.Canceled) {
		t.Errorf("after Ctrl-C it says %v", err)
	}
	if err := r.Close(); err != nil {
		t.Fatal(err)
	}
	if left, err := os.ReadDir(dir); err != nil || len(left) != 2 {
		t.Errorf("it leaves %v, %v", left, err)
	}
}

// assertNoOutboundKeys checks that the restored copy has no keys that make the API server call out. Such calls would reach the
// real cluster's services.
func (w *Workspace) assertNoOutboundKeys(t *testing.T, p ControlPlane) {
	t.Helper()
	etcd, err := w.ensureBinaries(t.Context(), p.Etcd, "etcd", "etcdutl")
	if err != nil {
		t.Fatal(err)
	}
	ports, err := freePorts(2)
	if err != nil {
		t.Fatal(err)
	}
	to, _, err := w.writeCredentials(p, ports)
	if err != nil {
		t.Fatal(err)
	}
	store, err := w.startEtcd(t.Context(), etcd, "etcd.db", to, "https://"+net.JoinHostPort(loopback, ports[1]))
	if err != nil {
		t.Fatal(err)
	}
	defer store.stop()
	for prefix, want := range map[string]string{"/registry/apiregistration.k8s.io/": "", "/registry/validatingwebhook": "", "/registry/secrets/": "2"} {
		var found struct{ Count string }
		if err := to.call(t.Context(), "/v3/kv/range", prefixRange(prefix), &found); err != nil || found.Count != want {
			t.Errorf("it has %q of %s, %v", found.Count, prefix, err)
		}
	}
}

// A killed drill takes its child processes with it, and the next drill deletes its files.
func TestNothingOutlivesAKilledDrill(t *testing.T) {
	const variable = "DRILL_IN"
	if dir := os.Getenv(variable); dir != "" { // the process that is killed
		r := openWorkspace(t, dir)
		sleeper, err := r.startProcess("sleep", "/bin/sleep", "1000")
		if err != nil {
			t.Fatal(err)
		}
		fmt.Println("runs as", sleeper.pid)
		<-sleeper.ended
		return
	}

	dir := t.TempDir()
	cmd := exec.Command(os.Args[0], "-test.run=^"+t.Name()+"$")
	cmd.Env = append(os.Environ(), variable+"="+dir)
	out, err := cmd.StdoutPipe()
	if err == nil {
		err = cmd.Start()
	}
	if err != nil {
		t.Fatal(err)
	}
	pid := 0
	for lines := bufio.NewScanner(out); pid == 0 && lines.Scan(); {
		_, _ = fmt.Sscanf(lines.Text(), "runs as %d", &pid)
	}
	if pid == 0 {
		t.Fatal("nothing was started")
	}
	if _, err := Open(dir); fleet.KindOf(err) != fleet.Conflict {
		t.Errorf("a second drill in the same folder is answered with %v", err)
	}
	if err := cmd.Process.Kill(); err != nil {
		t.Fatal(err)
	}
	_ = cmd.Wait()
	err = wait.Until(t.Context(), "the program to end that it had started", 10*time.Millisecond, func(context.Context) (bool, error) {
		state, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", pid))
		return err != nil || bytes.Contains(state, []byte(") Z ")), nil
	})
	if err != nil {
		t.Fatal(err)
	}

	r, err := Open(dir)
	if err != nil {
		t.Fatal(err)
	}
	defer r.Close()
	if left, err := os.ReadDir(r.runDir); err != nil || len(left) > 0 {
		t.Errorf("what it had is still there: %v, %v", left, err)
	}
}

// No program runs from an image that does not match its digest or the architecture, or from a modified cache.
func TestOnlyVerifiedImagesAreRun(t *testing.T) {
	t.Parallel()
	server, at := drilltest.StartRegistry(t)
	r, err := Open(t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	defer r.Close()
	good := drilltest.PushImage(t, at+"/good:v1", map[string][]byte{"etcd": []byte("#!/bin/true")})
	digest, err := good.Digest()
	if err != nil {
		t.Fatal(err)
	}

	layers, err := good.Layers()
	if err != nil {
		t.Fatal(err)
	}
	layer, err := layers[0].Digest()
	if err != nil {
		t.Fatal(err)
	}
	changed := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, q *http.Request) { // tampers in transit
		answer := httptest.NewRecorder()
		server.Config.Handler.ServeHTTP(answer, q)
		text := answer.Body.Bytes()
		if strings.HasSuffix(q.URL.Path, layer.String()) || strings.HasSuffix(q.URL.Path, digest.String()) {
			text = bytes.ReplaceAll(text, []byte("true"), []byte("evil"))
			text = bytes.ReplaceAll(text, []byte(`"size":`), []byte(`"size": `))
		}
		maps.Copy(w.Header(), answer.Header())
		w.Header().Del("Content-Length")
		w.WriteHeader(answer.Code)
		w.Write(text)
	}))
	defer changed.Close()
	via := strings.TrimPrefix(changed.URL, "http://")

	for _, tc := range []struct{ why, ref, program, says string }{
		{"a layer is another one", via + "/good:v1", "etcd", "does not match its digest"},
		{"the manifest is another one", via + "/good@" + digest.String(), "etcd", "does not match its digest"},
		{"there is none", at + "/other:v1", "etcd", "cannot pull"},
		{"it lacks the program", at + "/good:v1", "etcdutl", "has no binary etcdutl"},
	} {
		if _, err := r.ensureBinaries(t.Context(), tc.ref, tc.program); fleet.KindOf(err) != fleet.Unavailable || !strings.Contains(err.Error(), tc.says) || fleet.HintOf(err) == "" {
			t.Errorf("%s: %v; %s", tc.why, err, fleet.HintOf(err))
		}
	}

	p, err := r.ensureBinaries(t.Context(), at+"/good@"+digest.String(), "etcd")
	if err != nil {
		t.Fatal(err)
	}
	for range 2 { // a modified cache is fetched again, once
		if err := os.WriteFile(p.path("etcd"), []byte("#!/bin/evil"), 0o700); err != nil {
			t.Fatal(err)
		}
		if p, err = r.ensureBinaries(t.Context(), at+"/good@"+digest.String(), "etcd"); err != nil || readFile(t, p.path("etcd")) != "#!/bin/true" {
			t.Errorf("it runs %s, %v", readFile(t, p.path("etcd")), err)
		}
		server.CloseClientConnections()
	}
}

func readFile(t *testing.T, path string) string {
	t.Helper()
	data, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	return string(data)
}

// A cluster is restored with its own versions and encryption settings.
func TestAMachineConfigSaysWhatToStart(t *testing.T) {
	t.Parallel()
	for _, tc := range []struct{ talos, ran, etcd string }{
		{"v1.9.3", "3.5.18", "gcr.io/etcd-development/etcd:v3.5.18"},
		{"v1.10.0", "", "gcr.io/etcd-development/etcd:v3.5.21"},
		{"v1.11.2", "v3.6.5", "gcr.io/etcd-development/etcd:v3.6.5"},
		{"v1.13.9", "", "registry.k8s.io/etcd:v3.6.12"},
		{"v1.14.1", "3.7.1", "registry.k8s.io/etcd:3.7.1"},
	} {
		if got := defaultEtcdImage(Versions{Talos: tc.talos, Etcd: tc.ran}); got != tc.etcd {
			t.Errorf("Talos %s with etcd %q: %s", tc.talos, tc.ran, got)
		}
	}
	p, err := ParseControlPlane(drilltest.ControlPlaneConfig(t, "", "", "a2V5"), Versions{Talos: "v1.13.9", Kubernetes: "v1.36.3"})
	if err != nil || p.APIServer != "registry.k8s.io/kube-apiserver:v1.36.3" || p.serviceCIDRs != "10.96.0.0/12" || !strings.Contains(string(p.encryptionConfig), "secret: a2V5") {
		t.Errorf("it starts %+v, %v", p, err)
	}
	if _, err := ParseControlPlane([]byte("version: v1alpha1\nmachine: {type: worker}\ncluster: {}\n"), Versions{}); fleet.KindOf(err) != fleet.Invalid {
		t.Errorf("that of a worker: %v", err)
	}
}

// An exit is attributed correctly: only some are the backup's fault.
func TestAProgramThatEndsSaysWhy(t *testing.T) {
	t.Parallel()
	r, err := Open(t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	defer r.Close()
	for _, tc := range []struct {
		why, script, says string
		kind              fleet.Kind
	}{
		{"the disk", "echo write: no space left on device; exit 1", "is full", fleet.Exhausted},
		{"the memory", "kill -9 $$", "it was killed", fleet.Exhausted},
		{"the backup", "echo begins; echo cannot read page 7; exit 1", "failed to start from the backup: cannot read page 7", fleet.Invalid},
	} {
		p, err := r.startProcess("it", "/bin/sh", "-c", tc.script)
		if err != nil {
			t.Fatal(err)
		}
		if err := p.wait(t.Context(), r.dir); fleet.KindOf(err) != tc.kind || !strings.Contains(err.Error(), tc.says) || fleet.HintOf(err) == "" {
			t.Errorf("%s: %v; %s", tc.why, err, fleet.HintOf(err))
		}
	}
	if _, err := r.startProcess("it", r.runDir); fleet.KindOf(err) != fleet.Unavailable {
		t.Errorf("what cannot be run: %v", err)
	}
	if err := r.WrapWriteError(&os.PathError{Op: "write", Path: r.runDir, Err: syscall.ENOSPC}); !strings.Contains(fleet.HintOf(err), "--cache-dir") {
		t.Errorf("a full disk: %v; %s", err, fleet.HintOf(err))
	}
}

func TestImagesComeFromARegistryThatRedirects(t *testing.T) {
	r := registry.New(registry.Options{})
	defer r.Close()
	if _, err := r.Push("etcd:v3", nil, ""); err != nil {
		t.Fatal(err)
	}
	if _, err := pullImage(t.Context(), r.Host()+"/etcd:v3"); err != nil {
		t.Error(err)
	}
}
