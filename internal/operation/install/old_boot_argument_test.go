package install_test

import (
	"errors"
	"net"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/verb"
	"github.com/talos-manager/talos-manager/internal/operation/adopt"
	"github.com/talos-manager/talos-manager/internal/operation/install"
	"github.com/talos-manager/talos-manager/internal/operation/operationtest"
	"github.com/talos-manager/talos-manager/internal/remote/talos"
	"github.com/talos-manager/talos-manager/internal/simulator/world"
	"github.com/talos-manager/talos-manager/internal/store"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

const oldHost = "old-host.sim"

// The Rails application installed these nodes with talos.config=URL, and the manager has taken its address.
func TestNodesWithTheOldBootArgumentAreInstalledAsAdvised(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l := operationtest.New(t).WithExactPolling() // a reset counts its probes
		c := l.CreateCluster(t, nil, []string{"control-plane-1", "imported", "wiped", "leaves", "with-uuid"})
		bootWithOldArguments(t, l, map[string]string{"control-plane-1": "", "imported": "", "wiped": "", "leaves": "", "with-uuid": "?uuid=${uuid}"})
		l.StartEngine(t, workflow.Options{})
		if _, err := l.InstallOps.Install(t.Context(), "test", "imported", install.Options{}); fleet.KindOf(err) != fleet.Refused {
			t.Fatalf("a running node would be installed: %v", err)
		}

		t.Log("a node that was found running is wiped before it is taken over")
		wipeWithTalosctl(t, l, "imported")
		wantAdvice(t, l, "imported", "talos-manager server install imported")
		first := startAndConfirmInstall(t, l, "imported")
		l.WaitForReason(t, first, "talos-manager cluster adopt prod")
		if _, err := l.Adopter.AdoptNodes(t.Context(), "test", "prod", adopt.Options{}); err != nil {
			t.Fatal(err)
		}
		l.WaitSuccess(t, first)

		t.Log("a node that was taken over is wiped")
		wipeWithTalosctl(t, l, "wiped")
		wantAdvice(t, l, "wiped", "talos-manager server reset wiped. Then install it: talos-manager server install wiped")
		l.WantLog(t, l.WaitSuccess(t, l.Start(t, verb.Reset, "wiped", `{"yes": true}`).ID), "no reset is needed", "wiped is wiped: it is up without an API")
		l.WaitSuccess(t, startAndConfirmInstall(t, l, "wiped"))

		t.Log("nodes leave, and then belong to no cluster")
		l.WantLog(t, l.LeaveAndVerify(t, "test", "with-uuid", `{"yes": true}`), "Talos is requesting a machine config, and gets none")
		if op := l.LeaveAndVerify(t, "test", "leaves", `{"yes": true}`); l.LogContains(t, op.ID, "it rejoins the cluster") {
			t.Error("the leave warns that the manager would hand out a config")
		}
		wantAdvice(t, l, "leaves", "talos-manager server assign leaves --cluster NAME. Then install it: talos-manager server install leaves")
		l.Assign(t, "leaves", c)
		l.WaitSuccess(t, startAndConfirmInstall(t, l, "leaves"))

		for _, name := range []string{"imported", "wiped", "leaves"} {
			if at, err := l.Store.UnansweredConfigRequest(t.Context(), l.Server(t, name), l.Now()); err != nil || !at.IsZero() {
				t.Errorf("%s is installed, and still said to ask: %v", name, err)
			}
		}
	})
}

// bootWithOldArguments starts a cluster whose nodes get their configs by source address, with the given query for each server. Then
// it puts the manager at that address, which finds the nodes running.
func bootWithOldArguments(t *testing.T, l *operationtest.Lab, queries map[string]string) {
	var moved atomic.Bool
	listener, err := l.Sim.World.Net.Listen(oldHost + ":80")
	if err != nil {
		t.Fatal(err)
	}
	server := &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if moved.Load() {
			l.ConfigServer.Config.Handler.ServeHTTP(w, r)
			return
		}
		source, _, _ := net.SplitHostPort(r.RemoteAddr)
		rendered, err := l.Ops.Renderer.MachineConfig(r.Context(), l.Server(t, source))
		if err != nil {
			t.Error(err)
		}
		w.Write(rendered.YAML)
	})}
	go server.Serve(listener)
	t.Cleanup(func() { server.Close() })
	l.Ops.URL = "http://" + oldHost

	for name, query := range queries {
		schematic, err := l.Ops.Factory.CreateSchematic(t.Context(), "customization: {extraKernelArgs: ['talos.config="+l.Ops.URL+"/config"+query+"']}")
		if err != nil {
			t.Fatal(err)
		}
		m := l.Machine(t, name)
		image, err := l.Sim.Factory.ImageSpec(schematic, l.ClusterRecord(t).TalosVersion, "metal", m.Arch)
		m.CutPower()
		if err := errors.Join(err, world.InstallImage(m.Disks[0], image)); err != nil {
			t.Fatal(err)
		}
		m.StartBooted()
	}

	operationtest.Eventually(t, "the bootstrap", func() error {
		n, err := l.Ops.Connect(t.Context(), l.Server(t, "control-plane-1"))
		if err != nil {
			return err
		}
		defer n.Close()
		return n.Bootstrap(t.Context())
	})
	for name := range queries {
		operationtest.Eventually(t, name+" to be found", func() error {
			_, err := l.Ops.DetectUnadoptedNode(t.Context(), l.Server(t, name))
			if s := l.Server(t, name); !s.IsUnadopted() {
				return errors.Join(errors.New("it does not run"), err)
			}
			return nil
		})
	}
	moved.Store(true)
}

// startAndConfirmInstall starts an install, and agrees if it asks to overwrite the old Talos.
func startAndConfirmInstall(t *testing.T, l *operationtest.Lab, name string) (id string) {
	t.Helper()
	op := l.Wait(t, l.StartInstall(t, name).ID, time.Minute)
	if op.State == fleet.Asking {
		if err := l.Ops.Approve(t.Context(), "test", op.ID, op.Question.ExampleAnswer()); err != nil {
			t.Fatal(err)
		}
	}
	return op.ID
}

func wipeWithTalosctl(t *testing.T, l *operationtest.Lab, name string) {
	t.Helper()
	l.WithNode(t, name, func(n *talos.Node) error {
		return n.Reset(t.Context(), talos.ResetOptions{Volumes: []string{"STATE", "EPHEMERAL"}})
	})
}

// wantAdvice waits for the event that a server asks for a config, and checks the commands at its end.
func wantAdvice(t *testing.T, l *operationtest.Lab, name, commands string) {
	t.Helper()
	var events []fleet.Event
	operationtest.Eventually(t, name+" to ask for a config", func() (err error) {
		events, err = l.Store.Events(t.Context(), store.EventFilter{Verb: fleet.ConfigRequestVerb, TargetID: l.ServerID(t, name)})
		if len(events) == 0 {
			return errors.Join(errors.New("no event"), err)
		}
		return nil
	})
	if len(events) != 1 || !strings.HasSuffix(events[0].Text, commands) {
		t.Fatalf("the events are %+v, want one with %q", events, commands)
	}
}
