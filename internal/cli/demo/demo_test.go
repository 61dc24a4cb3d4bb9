package demo

import (
	"bytes"
	"context"
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	clientconfig "github.com/siderolabs/talos/pkg/machinery/client/config"
	"k8s.io/client-go/tools/clientcmd"

	"github.com/talos-manager/talos-manager/internal/base/tier"
	"github.com/talos-manager/talos-manager/internal/fleet"
)

var discardLog = slog.New(slog.DiscardHandler)

// This demo has more workers than usual. The upgrade test covers the default of five servers.
func TestOneCommandMakesAHealthyClusterAndItsFiles(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "demo")
	var out bytes.Buffer
	err := Run(t.Context(), Options{Once: true, Servers: 7, Dir: dir, Speed: 60 / raceSlowdown, Listen: "127.0.0.1:0", Out: &out, Log: discardLog})
	if err != nil {
		t.Fatalf("%v\n%s", err, out.String())
	}

	for _, want := range []string{"all 7 nodes are Ready", "control-plane-1", "etcd bootstrapped, once"} {
		if !strings.Contains(out.String(), want) {
			t.Errorf("%q is not shown:\n%s", want, out.String())
		}
	}

	if _, err := clientconfig.Open(filepath.Join(dir, "talosconfig")); err != nil {
		t.Errorf("talosctl cannot read its file: %v", err)
	}
	if _, err := clientcmd.LoadFromFile(filepath.Join(dir, "kubeconfig")); err != nil {
		t.Errorf("kubectl cannot read its file: %v", err)
	}

	env, err := os.ReadFile(filepath.Join(dir, "env.sh"))
	if err != nil || !strings.Contains(string(env), "TALOS_MANAGER_TOKEN='tm_") || strings.Contains(string(env), "KUBECONFIG=") {
		t.Errorf("env.sh: %s, %v", env, err)
	}
	if all, err := filepath.Glob(filepath.Join(dir, "data", "logs", "*", "*.zst")); err != nil || len(all) < 7 {
		t.Errorf("the manager has logs of %d nodes: %v, %v", len(all), all, err)
	}
	if strings.Contains(out.String(), "Explore:") {
		t.Errorf("it invites to a manager that has ended:\n%s", out.String())
	}
}

func TestAllServersAreUpBeforeTheDemoStartsOperations(t *testing.T) {
	sim, cast, err := startSimulator(Options{Servers: 5, Speed: 1})
	if err != nil {
		t.Fatal(err)
	}
	defer sim.Close()
	for _, m := range cast.machines {
		if m.BootCount() != 1 {
			t.Errorf("%s has booted %d times", m.Name, m.BootCount())
		}
	}
}

func TestTheDemoSurvivesInjectedFaults(t *testing.T) {
	tier.Race(t)
	tier.Integration(t, tier.Slow)
	var out bytes.Buffer
	err := Run(t.Context(), Options{Once: true, Dir: filepath.Join(t.TempDir(), "demo"), Speed: 60 / raceSlowdown, FaultSeed: 7, Listen: "127.0.0.1:0", Out: &out, Log: discardLog})
	if err != nil {
		t.Fatalf("%v\n%s", err, out.String())
	}
}

func TestADemoThatCannotBecomeHealthyFails(t *testing.T) {
	err := Run(t.Context(), Options{Once: true, Dir: filepath.Join(t.TempDir(), "demo"), Speed: 20, Timeout: time.Second, Listen: "127.0.0.1:0", Log: discardLog})
	if !errors.Is(err, context.DeadlineExceeded) {
		t.Errorf("got %v", err)
	}
}

func TestADemoRejectsADirectoryItDidNotCreate(t *testing.T) {
	dir := t.TempDir()
	if err := os.WriteFile(filepath.Join(dir, "thesis.txt"), []byte("years of work"), 0o600); err != nil {
		t.Fatal(err)
	}
	err := Run(t.Context(), Options{Once: true, Dir: dir, Listen: "127.0.0.1:0", Log: discardLog})
	if fleet.KindOf(err) != fleet.Refused {
		t.Errorf("got %v", err)
	}
	if _, err := os.Stat(filepath.Join(dir, "thesis.txt")); err != nil {
		t.Error(err)
	}
}

func TestAServiceAnswersWhileEachNodeIsUpgraded(t *testing.T) {
	tier.Race(t)
	tier.Integration(t, tier.Slow)
	var out bytes.Buffer
	err := Run(t.Context(), Options{Once: true, Story: "upgrade", Dir: filepath.Join(t.TempDir(), "demo"), Speed: 40 / raceSlowdown, Listen: "127.0.0.1:0", Out: &out, Log: discardLog})
	if err != nil || !strings.Contains(out.String(), "all 5 nodes run Talos") || !strings.Contains(out.String(), "the service responded to all") {
		t.Fatalf("%v\n%s", err, out.String())
	}
}

func TestAStoryThatCannotBeShownIsRefused(t *testing.T) {
	for _, o := range []Options{{Story: "ragnarok"}, {Story: "reboot", Servers: 4}} {
		o.Once, o.Dir, o.Listen, o.Log = true, filepath.Join(t.TempDir(), "demo"), "127.0.0.1:0", discardLog
		if err := Run(t.Context(), o); fleet.KindOf(err) != fleet.Invalid {
			t.Errorf("%s with %d servers: %v", o.Story, o.Servers, err)
		}
	}
}
