package patches_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/base/yamlnode"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/manage/patches"
)

// Finding the faulty label among 10,000 keys takes seconds. Other saves proceed meanwhile, and cancellation ends the search.
func TestOthersSaveWhileARefusalIsExplained(t *testing.T) {
	l := newLab(t)
	var labels strings.Builder
	for i := range 10_000 {
		if i == yamlnode.MaxKeys {
			labels.WriteString("  nodeLabels:\n")
		}
		fmt.Fprintf(&labels, "    example.com/label-%d: %s\n", i, map[bool]string{true: "not good", false: "good"}[i == 7_000])
	}
	ctx, cancel := context.WithCancel(t.Context())
	refused := make(chan error)
	go func() {
		_, err := l.SaveConfig(ctx, "ada", fleet.Config{Name: "giant", Contents: fleet.Contents{Patches: []fleet.Patch{{Name: "all", Text: "machine:\n  nodeAnnotations:\n" + labels.String()}}}})
		refused <- err
	}()
	for i := range 5 {
		name := fmt.Sprint("small-", i)
		if _, err := l.SaveConfig(t.Context(), "bob", fleet.Config{Name: name}); err != nil {
			t.Errorf("%s: %v", name, err)
		}
	}
	cancel()
	if err := <-refused; !errors.Is(err, context.Canceled) {
		t.Errorf("the others had to wait for the search, or it does not end: %.300v", err)
	}
}

// A config is checked for the Talos versions of the clusters that use it, even if they have no servers. An unused config is
// checked for the newest version.
func TestAConfigIsJudgedForTheClustersThatUseIt(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	ctx, old := t.Context(), fleet.Patch{Name: "kubelet", Text: "machine: {kubelet: {extraArgs: {max-pods: '200'}}}\n"}
	c := ok(l.SaveConfig(ctx, "test", fleet.Config{Name: "base"}))(t)
	ref := patches.LayerRef{Scope: fleet.ScopeConfig, Owner: "base"}
	_, err := l.AddPatch(ctx, "test", ref, old, -1, patches.SaveOptions{})
	refused(t, "used by nobody", err, fleet.Invalid, "kubelet config is already set", "equivalent form")
	if way := fleet.SuggestedFieldOf(err); way != patches.OptionModernise {
		t.Errorf("the way on is %q", way)
	}
	ok(l.CreateCluster(ctx, "test", client.NewCluster{Name: "old", Endpoint: "https://203.0.113.9:6443", Secrets: string(ok(secrets())(t)), TalosVersion: "v1.13.9", Config: c.Name}))(t)
	ok(l.AddPatch(ctx, "test", ref, old, -1, patches.SaveOptions{}))(t)
	_, err = l.AddPatch(ctx, "test", ref, fleet.Patch{Name: "new", Text: "apiVersion: v1alpha1\nkind: SysctlConfig\nparams: {a: b}\n"}, -1, patches.SaveOptions{})
	refused(t, "newer than the cluster", err, fleet.Invalid, "requires Talos v1.14", "equivalent form")
}
