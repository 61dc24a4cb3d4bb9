package main

import (
	"flag"
	"fmt"
	"maps"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/base/tier"
	"github.com/talos-manager/talos-manager/internal/base/wait"
)

var trialByHand = flag.Bool("trial.manual", false, "leave the trial's commands to the user, until an interrupt")

// trialCommands take a production cluster through its life. make trial prints them.
var trialCommands = []string{
	"talos-manager up prod --production --type cpx22 --location fsn1 --count 4 --share-token " +
		"--kubernetes-version $KUBERNETES_VERSION --yes",
	"kubectl apply -f $EXAMPLE_APP && kubectl rollout status deployment/hello",
	callExampleApp,
	"talos-manager cluster reboot prod --yes --wait",
	callExampleApp,
	"talos-manager down prod --delete-volumes --yes",
}

const callExampleApp = "curl -fsS --retry 30 --retry-delay 1 --retry-all-errors " +
	"$(kubectl get service hello -o jsonpath='{.status.loadBalancer.ingress[0].ip}:{.spec.ports[0].port}')"

// TestTrial is make trial: the real serve, on a simulated Hetzner whose clusters run real Kubernetes.
func TestTrial(t *testing.T) {
	tier.Integration(t, tier.Lifecycle)
	t.Parallel()
	if *trialByHand {
		runTrialByHand(t)
		return
	}
	l := newRealKubernetesLab(t, realLifecyclePace)
	envFile := startTrial(t, l)
	checks := []string{
		`curl -fsS "$TRIAL_URL/kill?for=0s" && talos-manager status`,
		`curl -fsS "$TRIAL_URL/cut-off/hetzner?for=0s"`,
		"until kubectl top nodes; do sleep 1; done",
	}
	for _, command := range slices.Insert(slices.Clone(trialCommands), len(trialCommands)-1, checks...) {
		cmd := exec.CommandContext(t.Context(), "timeout", fmt.Sprint(testTimeout.Seconds()),
			"bash", "-ec", `. "$0"; `+command, envFile)
		out, err := cmd.CombinedOutput()
		lacksAnswer := command == callExampleApp && !strings.Contains(string(out), "hello-")
		if err != nil || lacksAnswer {
			t.Fatalf("%s: %v\n%s", command, err, out)
		}
	}

	cloud := l.sim.Cloud
	if left := len(cloud.LoadBalancers(l.token)) + len(cloud.Volumes(l.token)) + len(cloud.Networks(l.token)); left > 0 {
		t.Errorf("down has left %d load balancers, volumes and networks", left)
	}
	for _, server := range cloud.Ledger(l.token) {
		if server.Exists() {
			t.Errorf("down has left %s", server.Name)
		}
	}
}

func runTrialByHand(t *testing.T) {
	ctx, stop := signal.NotifyContext(t.Context(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	const demoPace = 20
	fmt.Printf(`
The trial runs until you press Ctrl-C. In another shell:

  . %s
  %s

To cut the manager off from talos, kubernetes or hetzner, or to kill and restart it:

  curl "$TRIAL_URL/cut-off/kubernetes?for=30s"
  curl "$TRIAL_URL/kill?for=5s"

`, startTrial(t, newRealKubernetesLab(t, demoPace)), strings.Join(trialCommands, "\n  "))
	<-ctx.Done()
}

// startTrial starts serve, and returns a file that sets up a shell for it. The file keeps the user's own configs out of
// reach, and has the variables of serve, for commands such as backup restore.
func startTrial(t *testing.T, l *lab) (envFile string) {
	manager, home := newSimulatedManager(t, l, "SEAL_KEY="+sealKey, "LOOK_EVERY=2s"), t.TempDir()
	manager.start()
	account := client.NewAccount{Name: "hcloud", Provider: client.HetznerCloud, Token: l.token}
	if _, err := manager.client.AddAccount(t.Context(), account); err != nil {
		t.Fatal(err)
	}
	faults := httptest.NewServer(faultHandler(l, manager))
	t.Cleanup(func() { faults.CloseClientConnections(); faults.Close() })

	var script strings.Builder
	for _, variable := range slices.Concat(manager.env[len(os.Environ()):], []string{
		"TALOS_MANAGER_URL=" + manager.url, "TALOS_MANAGER_TOKEN=" + manager.token, "HCLOUD_TOKEN=" + l.token,
		"HETZNER_WEBSERVICE_USER=", "HETZNER_WEBSERVICE_PASSWORD=", "XDG_CONFIG_HOME=" + home, "XDG_DATA_HOME=" + home,
		"KUBECONFIG=" + filepath.Join(home, "kubeconfig"), "TALOSCONFIG=" + filepath.Join(home, "talosconfig"),
		"KUBECACHEDIR=" + home, "KUBERNETES_VERSION=" + l.real.version, "EXAMPLE_APP=" + exampleApp(t),
		"TRIAL_URL=" + faults.URL,
		"PATH=" + binaryDir() + ":" + tier.Path("bin/clients") + ":" + os.Getenv("PATH"),
	}) {
		fmt.Fprintf(&script, "export '%s'\n", strings.ReplaceAll(variable, "'", `'\''`))
	}
	envFile = filepath.Join(home, "env.sh")
	if err := os.WriteFile(envFile, []byte(script.String()), 0o600); err != nil {
		t.Fatal(err)
	}
	return envFile
}

// faultHandler injects a fault for a time. It responds when that is over, and ends it early if its client leaves.
func faultHandler(l *lab, manager *managerProcess) http.Handler {
	faults := map[string]func() (end func()){
		"/kill": func() func() { manager.kill(); return manager.start },
	}
	for _, api := range remoteAPIs {
		faults["/cut-off/"+string(api)] = func() func() { return l.cutOff(api) }
	}
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		length, err := time.ParseDuration(r.FormValue("for"))
		if err != nil || faults[r.URL.Path] == nil {
			paths := slices.Sorted(maps.Keys(faults))
			http.Error(w, fmt.Sprintf("want PATH?for=DURATION, with one of %v", paths), http.StatusBadRequest)
			return
		}
		defer faults[r.URL.Path]()()
		wait.Sleep(r.Context(), length)
	})
}
