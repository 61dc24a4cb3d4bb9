package install_test

import (
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/operation/install"
	"github.com/talos-manager/talos-manager/internal/operation/operationtest"
	"github.com/talos-manager/talos-manager/internal/simulator/factory"
	"github.com/talos-manager/talos-manager/internal/simulator/rescuehost"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

// scriptCalls records the arguments of the scripts run on a machine.
type scriptCalls struct {
	mu  sync.Mutex
	all [][]string
}

func (calls *scriptCalls) record(command string) {
	line, ok := strings.CutPrefix(command, "bash -s --")
	if !ok {
		return
	}
	var args []string
	for _, word := range strings.Split(strings.TrimSuffix(strings.TrimPrefix(strings.TrimSpace(line), "'"), "'"), "' '") {
		args = append(args, strings.ReplaceAll(word, `'\''`, "'"))
	}
	if strings.TrimSpace(line) == "" {
		args = nil
	}
	calls.mu.Lock()
	defer calls.mu.Unlock()
	calls.all = append(calls.all, args)
}

// argumentsMatch reports whether ran matches the arguments that a dry run showed. "…" matches anything.
func argumentsMatch(shown, ran []string) bool {
	return slices.EqualFunc(shown, ran, func(a, b string) bool { return a == "…" || a == b })
}

func TestADryRunShowsTheArgumentsOfScripts(t *testing.T) {
	t.Parallel()
	for _, o := range []install.Options{{Wipe: true}, {Wipe: true, Boot: fleet.BootKexec}} {
		t.Run("boot "+string(o.Boot), func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				var h scriptCalls
				l := operationtest.NewWith(t, operationtest.Speed, rescuehost.Options{OnCommand: h.record})
				l.CreateCluster(t, []string{"control-plane-1"}, nil)
				if o.Boot == "" {
					l.UsePlainImage(l.Sim.FactoryURL() + "/image/" + factory.VanillaID + "/v1.14.1/metal-amd64.raw.zst")
				}
				l.StartEngine(t, workflow.Options{})
				op, err := l.InstallOps.Rescue(t.Context(), "test", "control-plane-1")
				if err != nil {
					t.Fatal(err)
				}
				l.WaitSuccess(t, op.ID)
				p, err := l.InstallOps.DryRunInstall(t.Context(), "control-plane-1", o)
				if err != nil || len(p.Problems) > 0 {
					t.Fatalf("%+v, %v", p.Problems, err)
				}
				if op, err = l.InstallOps.Install(t.Context(), "test", "control-plane-1", o); err != nil {
					t.Fatal(err)
				}
				l.WaitSuccess(t, op.ID)
				h.mu.Lock()
				defer h.mu.Unlock()
				for _, args := range h.all {
					if !slices.ContainsFunc(p.Scripts, func(s install.PreviewScript) bool { return argumentsMatch(s.Args, args) }) {
						t.Errorf("a script was run with %q, which was not shown", args)
					}
				}
				for _, s := range p.Scripts {
					if slices.Contains([]string{"write-image.sh", "boot-loader.sh", "load-kernel.sh", "disarm-loaders.sh", "disarm-talos.sh", "boot-order.sh"}, s.Name) {
						continue // run by other scripts, or only if something is in the way
					}
					if !slices.ContainsFunc(h.all, func(args []string) bool { return argumentsMatch(s.Args, args) }) {
						t.Errorf("%s was shown and not run", s.CommandLine())
					}
				}
			})
		})
	}
}
