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

// A node that runs goes from one authority to the next in three changes. After each, it has what a new node would get, and what a person has put there.
func TestNodesGoFromOneAuthorityToTheNext(t *testing.T) {
	both := []fleet.API{fleet.KubernetesAPI, fleet.TalosAPI}
	for _, talos := range []string{"v1.14.1", "v1.12.0"} { // those of Kubernetes stand in a document of their own from 1.14 on
		for _, role := range []fleet.Role{fleet.ControlPlane, fleet.Worker} {
			in := input(t, talos, "v1.34.1", role, Patch{Text: "machine:\n  sysctls:\n    vm.max_map_count: \"262144\"\n"})
			c := fleet.Cluster{Name: in.ClusterName, Endpoint: in.Endpoint, Secrets: in.Secrets, TalosVersion: talos}
			running, err := Render(in)
			if err != nil {
				t.Fatal(err)
			}
			if _, same, err := WithAuthorities(running, &c); err != nil || !same {
				t.Errorf("%s %s: nothing is exchanged yet: %v, %v", talos, role, same, err)
			}
			begin := func() (err error) { c.AcceptedSecrets, err = NewAuthorities(&c, both, time.Now()); return err }
			for what, change := range []func() error{begin, func() error { return Issue(&c) }, func() error { c.AcceptedSecrets = nil; return nil }} {
				if err := change(); err != nil {
					t.Fatal(err)
				}
				of, issues, err := Exchanged(&c)
				if err != nil || slices.Equal(of, both) != (what < 2) || issues != (what == 1) {
					t.Errorf("%s: after change %d: %v, %v, %v", talos, what, of, issues, err)
				}
				out, same, err := WithAuthorities(running, &c)
				if err != nil || same || bytes.Equal(out, running) {
					t.Fatalf("%s %s: change %d: %v, %v", talos, role, what, same, err)
				}
				if _, same, err := WithAuthorities(out, &c); err != nil || !same {
					t.Errorf("%s %s: change %d, once more: %v, %v", talos, role, what, same, err)
				}
				in.Secrets, in.Accepts = c.Secrets, c.AcceptedSecrets
				anew, err := Render(in)
				if err != nil {
					t.Fatal(err)
				}
				if diff := between(t, out, anew); diff != "" {
					t.Errorf("%s %s: after change %d it differs from what a new node gets:\n%s", talos, role, what, diff)
				}
				running = out
			}
		}
	}
}

func between(t *testing.T, a, b []byte) string {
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
