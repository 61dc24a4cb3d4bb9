package patches_test

import (
	"testing"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/manage/managetest"
	"github.com/talos-manager/talos-manager/internal/manage/patches"
)

const (
	login    = managetest.Login
	password = managetest.Password
	itself   = managetest.HintInMessage
)

var (
	secrets = managetest.Secrets
	must    = managetest.Must
	refused = managetest.AssertRefused

	sysctl    = managetest.SysctlPatch
	onCluster = managetest.ClusterLayer
	onServer  = managetest.ServerLayer
)

type lab struct{ *managetest.Lab }

func newLab(t *testing.T) *lab {
	t.Helper()
	return &lab{managetest.New(t)}
}

// ok fails the test if err is not nil, and otherwise returns v.
func ok[T any](v T, err error) func(*testing.T) T { return managetest.OK(v, err) }

func ptr[T any](v T) *T { return &v }

func onConfig(name string) patches.LayerRef {
	return patches.LayerRef{Scope: fleet.ScopeConfig, Owner: name}
}

func onRole(name string, role fleet.Role) patches.LayerRef {
	return patches.LayerRef{Scope: fleet.ScopeRole, Owner: name, Role: role}
}

func (l *lab) setPatches(t *testing.T, ref patches.LayerRef, all ...fleet.Patch) fleet.Layer {
	t.Helper()
	return ok(l.SetLayer(t.Context(), "test", ref, fleet.Contents{Patches: all}, patches.SaveOptions{}))(t)
}

// createOldCluster creates the cluster "old" on an older Talos with its own config, and assigns servers to it.
func (l *lab) createOldCluster(t *testing.T, servers ...string) {
	t.Helper()
	ctx := t.Context()
	ok(l.SaveConfig(ctx, "test", fleet.Config{Name: "base"}))(t)
	ok(l.CreateCluster(ctx, "test", client.NewCluster{
		Name: "old", Endpoint: "https://203.0.113.8:6443", TalosVersion: "v1.11.6", KubernetesVersion: "v1.34.1", Config: "base", Secrets: string(ok(secrets())(t)),
	}))(t)
	for _, s := range servers {
		ok(l.Assign(ctx, "test", s, client.AssignmentChange{Cluster: ptr("old")}))(t)
	}
}
