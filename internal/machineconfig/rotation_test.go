package machineconfig

import (
	"bytes"
	"slices"
	"testing"
	"time"

	"github.com/siderolabs/talos/pkg/machinery/config/configdiff"
	"github.com/siderolabs/talos/pkg/machinery/config/configloader"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

// A running node rotates its CAs in three changes. After each, its config has the CAs that a new node would get, plus those
// added by users.
func TestNodesRotateFromOneCAToTheNext(t *testing.T) {
	both := []fleet.API{fleet.KubernetesAPI, fleet.TalosAPI}
	for _, talos := range []string{"v1.14.1", "v1.12.0"} { // the Kubernetes CAs have their own document since 1.14
		for _, role := range []fleet.Role{fleet.ControlPlane, fleet.Worker} {
			in := newInput(t, talos, "v1.34.1", role, Patch{Text: "machine:\n  sysctls:\n    vm.max_map_count: \"262144\"\n"})
			c := fleet.Cluster{Name: in.ClusterName, Endpoint: in.Endpoint, Secrets: in.Secrets, TalosVersion: talos}
			running, err := Render(in)
			if err != nil {
				t.Fatal(err)
			}
			if _, same, err := WithCAs(running, &c); err != nil || !same {
				t.Errorf("%s %s: nothing is exchanged yet: %v, %v", talos, role, same, err)
			}
			begin := func() (err error) { c.AcceptedSecrets, err = SecretsWithNewCAs(&c, both, time.Now()); return err }
			for what, change := range []func() error{begin, func() error { return PromoteNewCAs(&c) }, func() error { c.AcceptedSecrets = nil; return nil }} {
				if err := change(); err != nil {
					t.Fatal(err)
				}
				of, issues, err := CARotationState(&c)
				if err != nil || slices.Equal(of, both) != (what < 2) || issues != (what == 1) {
					t.Errorf("%s: after change %d: %v, %v, %v", talos, what, of, issues, err)
				}
				out, same, err := WithCAs(running, &c)
				if err != nil || same || bytes.Equal(out, running) {
					t.Fatalf("%s %s: change %d: %v, %v", talos, role, what, same, err)
				}
				if _, same, err := WithCAs(out, &c); err != nil || !same {
					t.Errorf("%s %s: change %d, once more: %v, %v", talos, role, what, same, err)
				}
				in.Secrets, in.AcceptedCAs = c.Secrets, c.AcceptedSecrets
				anew, err := Render(in)
				if err != nil {
					t.Fatal(err)
				}
				if diff := diffConfigs(t, out, anew); diff != "" {
					t.Errorf("%s %s: after change %d it differs from what a new node gets:\n%s", talos, role, what, diff)
				}
				running = out
			}
		}
	}
}

func diffConfigs(t *testing.T, a, b []byte) string {
	t.Helper()
	x, err := configloader.NewFromBytes(a)
	if err != nil {
		t.Fatal(err)
	}
	y, err := configloader.NewFromBytes(b)
	if err != nil {
		t.Fatal(err)
	}
	diff, err := configdiff.DiffConfigs(x, y)
	if err != nil {
		t.Fatal(err)
	}
	return diff
}
