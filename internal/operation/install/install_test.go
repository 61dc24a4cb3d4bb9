// Thousands of post-quantum handshakes would cost time and test nothing of ours.
//
//go:debug tlsmlkem=0

package install_test

import (
	"context"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/base/tier"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/operation/install"
	"github.com/talos-manager/talos-manager/internal/operation/operationtest"
	"github.com/talos-manager/talos-manager/internal/simulator/factory"
	"github.com/talos-manager/talos-manager/internal/simulator/world"
	"github.com/talos-manager/talos-manager/internal/workflow"
	"github.com/talos-manager/talos-manager/internal/workflow/workflowtest"
)

// One server is from the auction: only its rescue system reveals that it has ARM processors.
func TestFiveRentedServersBecomeAHealthyCluster(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l := operationtest.New(t)
		dedicated, cloud := []string{"control-plane-1", "worker-arm"}, []string{"control-plane-2", "control-plane-3", "worker-2"}
		c := l.CreateCluster(t, dedicated, cloud)
		if _, err := l.Manager.AddRule(t.Context(), "test", fleet.Rule{Match: "worker", Labels: map[string]string{"node-role.kubernetes.io/worker": ""}, Taints: []fleet.Taint{{Key: "role", Value: "batch", Effect: "NoSchedule"}}}); err != nil {
			t.Fatal(err)
		}
		if _, err := l.Manager.AddRule(t.Context(), "test", fleet.Rule{Match: "-", Labels: map[string]string{"off": ""}, Off: true}); err != nil {
			t.Fatal(err)
		}
		l.StartEngine(t, workflow.Options{})
		var ids []string
		for _, name := range append(dedicated, cloud...) {
			op, err := l.InstallOps.Install(t.Context(), "test", name, install.Options{Wipe: true})
			if err != nil {
				t.Fatal(err)
			}
			ids = append(ids, op.ID)
		}
		for _, id := range ids {
			if op := l.Wait(t, id, 90*time.Second); op.State != fleet.Succeeded {
				l.LogOperation(t, op)
				t.Fatalf("install is %s", op.State)
			}
		}
		k, err := l.Ops.Kubernetes(t.Context(), c.ID)
		if err != nil {
			t.Fatal(err)
		}
		defer k.Close()
		nodes, err := k.Nodes(t.Context())
		if err != nil || len(nodes) != 5 {
			t.Fatalf("%d nodes, %v", len(nodes), err)
		}
		for _, n := range nodes {
			if !n.Ready {
				t.Errorf("node %s is not Ready", n.Name)
			}
			if _, labelled := n.Labels["off"]; labelled {
				t.Errorf("node %s has the label of a rule that is off", n.Name)
			}
		}
		if err := l.Reconciler.SyncAll(t.Context()); err != nil { // Robot's data must not override the machine's facts
			t.Fatal(err)
		}
		if s, err := l.Store.Server(t.Context(), "worker-arm"); err != nil || s.Architecture != fleet.ARM64 {
			t.Errorf("the server from the auction is %s, %v", s.Architecture, err)
		}
	})
}

// As in the reference implementation, the image has none of our kernel arguments, and its grub.cfg is edited in the rescue system.
func TestAPlainImageFetchesItsConfigByItsGrubLine(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l := operationtest.New(t)
		c := l.CreateCluster(t, []string{"control-plane-1"}, nil)
		typed := strings.TrimPrefix(c.TalosVersion, "v") // as users write it; nodes keep the v
		if _, err := l.Manager.UpdateCluster(t.Context(), "test", c.ID, client.ClusterChange{TalosVersion: &typed}); err != nil {
			t.Fatal(err)
		}
		l.UsePlainImage(l.Sim.FactoryURL() + "/image/" + factory.VanillaID + "/v1.14.1/metal-amd64.raw.zst")
		l.StartEngine(t, workflow.Options{})
		op, err := l.InstallOps.Install(t.Context(), "test", "control-plane-1", install.Options{})
		if err != nil {
			t.Fatal(err)
		}
		if op = l.Wait(t, op.ID, 60*time.Second); op.State != fleet.Succeeded {
			l.LogOperation(t, op)
			t.Fatalf("install is %s", op.State)
		}
		boot, err := world.ReadBoot(l.Machine(t, "control-plane-1").Disks[0])
		if err != nil || !strings.Contains(boot.Cmdline, "talos.config="+l.ConfigServer.URL+"/config?uuid=${uuid}&code=") {
			t.Errorf("the kernel line is %q, %v", boot.Cmdline, err)
		}
	})
}

// The manager crashes after every step and before every journal write, and the next one must finish the same install. The image
// is written once, etcd is bootstrapped once, and the machine boots no more often than in an undisturbed install.
func TestAnInstallSurvivesDeathAtEveryPoint(t *testing.T) {
	tier.Integration(t, tier.Slow)
	workflowtest.KillEverywhere(t, func(t *testing.T) workflowtest.Scenario {
		l := operationtest.New(t)
		c := l.CreateCluster(t, nil, []string{"control-plane-1"})
		boots := l.Machine(t, "control-plane-1").BootCount
		return workflowtest.Scenario{
			KillsPerRun: 8,
			Journal:     l.Store,
			NewEngine:   l.NewEngine,
			Begin: func(ctx context.Context, _ *workflow.Engine) (string, error) {
				op, err := l.InstallOps.Install(ctx, "test", "control-plane-1", install.Options{})
				return op.ID, err
			},
			Timeout: 60 * time.Second,
			Check: func(t *testing.T, op fleet.Operation) {
				if op.State != fleet.Succeeded {
					l.LogOperation(t, op)
					t.Fatalf("install is %s", op.State)
				}
				c, err := l.Store.Cluster(t.Context(), c.ID)
				if err != nil || c.BootstrappedAt.IsZero() {
					t.Errorf("the cluster is not bootstrapped: %v", err)
				}
				if n := boots(); n != 3 { // first boot, rescue, Talos
					t.Errorf("the machine booted %d times", n)
				}
				// The image was written once. It has about 5 MB of data in about 100 MB.
				if w := l.Machine(t, "control-plane-1").Disks[0].BytesWritten(); w > 3*world.ImageSize/2 {
					t.Errorf("%d MB were written for an image of %d MB", w>>20, world.ImageSize>>20)
				}
				if s, err := l.Store.Server(t.Context(), op.ServerID); err != nil || s.State != fleet.Ready {
					t.Errorf("server is %s, %v", s.State, err)
				}
			},
		}
	})
}

func TestADraftIsNotInstalled(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l := operationtest.New(t)
		l.CreateCluster(t, []string{"worker-1"}, nil)
		l.StartEngine(t, workflow.Options{})
		nonsense := "machine: {nonsense: 1}"
		if _, err := l.Manager.Assign(t.Context(), "test", "worker-1", client.AssignmentChange{Patch: &nonsense, Draft: true}); err != nil {
			t.Fatal(err)
		}
		_, err := l.InstallOps.Install(t.Context(), "test", "worker-1", install.Options{})
		if fleet.KindOf(err) != fleet.Refused || !strings.Contains(err.Error(), "draft") || !strings.Contains(fleet.HintOf(err), "server assign worker-1") {
			t.Errorf("install: %v", err)
		}
	})
}
