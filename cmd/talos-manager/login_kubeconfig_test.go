package main

import (
	"errors"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/siderolabs/crypto/x509"
	"github.com/siderolabs/talos/pkg/machinery/config/generate/secrets"
	"go.yaml.in/yaml/v4"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/base/tier"
	"github.com/talos-manager/talos-manager/internal/fleet/rights"
	"github.com/talos-manager/talos-manager/internal/machineconfig"
	"github.com/talos-manager/talos-manager/internal/remote/kube"
	"github.com/talos-manager/talos-manager/internal/remote/kube/kubetest"
	"github.com/talos-manager/talos-manager/internal/serve/app"
	"github.com/talos-manager/talos-manager/internal/simulator"
	"github.com/talos-manager/talos-manager/internal/store"
	"github.com/talos-manager/talos-manager/internal/store/storetest"
)

// laptop is the computer of one person, with our program and the real kubectl and talosctl.
type laptop struct {
	*testing.T
	home, managerURL string
	env              []string
}

func newLaptop(t *testing.T, managerURL, token string) *laptop {
	t.Helper()
	tier.Integration(t, tier.Tools)
	clients, err := filepath.Abs("../../bin/clients")
	if _, missing := os.Stat(clients); err != nil || missing != nil {
		tier.Missing(t, "no real kubectl and talosctl: run scripts/clients.sh")
	}
	l := &laptop{T: t, home: t.TempDir(), managerURL: managerURL}
	l.env = []string{"HOME=" + l.home, "PATH=" + clients + ":" + filepath.Dir(binaryPath(t)), "TALOS_MANAGER_URL=" + managerURL, "TALOS_MANAGER_TOKEN=" + token}
	return l
}

func (l *laptop) command(line string) *exec.Cmd {
	cmd := exec.CommandContext(l.Context(), "/bin/sh", "-c", "exec "+line)
	cmd.Dir, cmd.Env = l.home, l.env
	return cmd
}

// want runs a command line, and checks its exit code and its output.
func (l *laptop) want(line string, code int, texts ...string) {
	l.Helper()
	cmd := l.command(line)
	out, err := cmd.CombinedOutput()
	if _, exited := errors.AsType[*exec.ExitError](err); err != nil && !exited {
		l.Fatal(err)
	}
	for _, text := range append(texts, "") {
		if cmd.ProcessState.ExitCode() != code || !strings.Contains(string(out), text) {
			l.Fatalf("%s\nends with %v, want %d and %q:\n%s", line, err, code, text, out)
		}
	}
}

// forgetCertificates stands for the half hour after which the cached certificates have ended.
func (l *laptop) forgetCertificates() {
	if err := os.RemoveAll(filepath.Join(l.home, ".cache", "talos-manager")); err != nil {
		l.Fatal(err)
	}
}

// newManagerOf returns a manager whose cluster prod is a real Kubernetes API, with the manager's roles in it.
func newManagerOf(t *testing.T, api *kubetest.Server) *app.App {
	t.Helper()
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	sim, err := simulator.New(simulator.Options{})
	must(err)
	t.Cleanup(sim.Close)
	settings, err := app.Read(map[string]string{
		"data-dir": storetest.DataDir(t), "password": password, "robot-url": sim.RobotURL(), "cloud-url": sim.CloudURL(), "factory-url": sim.FactoryURL(),
		"chart-mirror": simulator.ChartsURL,
	}, func(string) string { return "" }, "")
	must(err)
	a, err := app.New(t.Context(), settings, app.Options{Dial: sim.Dial, QuickSecrets: true})
	must(err)
	t.Cleanup(func() { a.Close() })

	text, err := machineconfig.QuickSecrets(machineconfig.NewestTalos(), time.Now())
	must(err)
	var bundle secrets.Bundle
	must(yaml.Unmarshal(text, &bundle))
	bundle.Certs.K8s = &x509.PEMEncodedCertificateAndKey{Crt: api.CA.CertPEM(), Key: api.CA.KeyPEM()}
	text, err = yaml.Marshal(&bundle)
	must(err)
	_, err = a.Manager.CreateCluster(t.Context(), "admin", client.NewCluster{Name: "prod", Endpoint: api.URL, Secrets: string(text)})
	must(err)

	api.AggregateRoles(t)
	k, err := kube.Open(kubetest.Kubeconfig(api.URL, api.CA, api.CA, "admin", "system:masters"), nil, time.Minute)
	must(err)
	defer k.Close()
	must(k.ApplyRoles(t.Context()))
	return a
}

func TestKubectlHasAccessThatEndsWithThePerson(t *testing.T) {
	t.Parallel()
	api := &kubetest.Server{}
	api.RequireStarted(t)
	t.Cleanup(api.Stop)
	a := newManagerOf(t, api)
	var behind atomic.Int64
	a.Manager.Now = func() time.Time { return time.Now().Add(-time.Duration(behind.Load())) }
	manager := httptest.NewServer(a.Handler)
	defer manager.Close()

	hire := func(name string, level rights.Level) *laptop {
		p, err := a.Store.CreatePerson(t.Context(), store.Person{Name: name, Roles: rights.Set{{Level: level}}})
		if err != nil {
			t.Fatal(err)
		}
		_, token, err := a.Access.IssueToken(t.Context(), store.Token{Name: name + "-laptop", OwnerID: p.ID, Roles: rights.All()})
		if err != nil {
			t.Fatal(err)
		}
		l := newLaptop(t, manager.URL, token)
		l.want("talos-manager cluster kubeconfig prod --login --merge", 0)
		if text, err := os.ReadFile(filepath.Join(l.home, ".kube", "config")); err != nil || strings.Contains(string(text), token) || strings.Contains(string(text), "client-key") {
			t.Errorf("the kubeconfig has a secret: %v\n%s", err, text)
		}
		return l
	}
	anna, bob := hire("anna", rights.Level{Role: rights.Reader}), hire("bob", rights.Level{Role: rights.Administrator, Secrets: true})

	anna.want("kubectl auth whoami", 0, "talos-manager:anna/anna-laptop", "talos-manager:reader")
	anna.want("kubectl get nodes,services -A", 0, "service/kubernetes")
	anna.want("kubectl get secrets -A", 1, "Forbidden")
	anna.want("talos-manager cluster kubeconfig prod", 7, "use your own role: talos-manager cluster kubeconfig prod --login --merge")
	bob.want("kubectl create secret generic key --from-literal a=b", 0)
	if all, err := a.Store.AuditEntries(t.Context(), store.AuditFilter{Person: "anna", Way: rights.Kubeconfig}); err != nil || len(all) != 1 {
		t.Errorf("the audit log has %d entries for three runs of kubectl: %v", len(all), err)
	}

	if _, _, err := a.Access.RemovePerson(t.Context(), "anna"); err != nil {
		t.Fatal(err)
	}
	anna.want("kubectl get --raw /api/v1/nodes", 0, "NodeList")
	anna.forgetCertificates()
	anna.want("kubectl get --raw /api/v1/nodes", 1, "no certificate for cluster prod: the API token is not valid")

	// Kubernetes itself refuses a certificate that was signed half an hour ago, whatever a client keeps.
	for age, code := range map[time.Duration]int{25 * time.Minute: 0, 30*time.Minute + time.Second: 1} {
		behind.Store(int64(age))
		bob.forgetCertificates()
		bob.want("kubectl get --raw /api/v1/secrets", code, []string{"SecretList", "You must be logged in"}[code], "the local clock differs from the manager's")
	}

	manager.Close()
	bob.forgetCertificates()
	bob.want("kubectl get --raw /api/v1/nodes", 1, "the manager at "+manager.URL+" is unreachable", "talosctl kubeconfig")
}
