package operationtest

import (
	"context"
	"testing"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/manage/patches"
)

// Server returns the server of this name, also if the node of another server has it.
func (l *Lab) Server(t testing.TB, name string) fleet.Server {
	t.Helper()
	s, err := l.Store.Server(t.Context(), name)
	if ambiguity := fleet.AmbiguityOf(err); ambiguity != nil {
		for _, c := range ambiguity.Servers {
			if c.Name == name {
				s, err = l.Store.Server(t.Context(), c.ID)
			}
		}
	}
	if err != nil {
		t.Fatal(err)
	}
	return s
}

func (l *Lab) ServerID(t testing.TB, name string) string {
	t.Helper()
	return l.Server(t, name).ID
}

// SetState overwrites the state in the record of a server.
func (l *Lab) SetState(t testing.TB, name string, state fleet.State) {
	t.Helper()
	s := l.Server(t, name)
	if err := l.Store.SetState(context.WithoutCancel(t.Context()), s.ID, s.State, state); err != nil {
		t.Fatal(err)
	}
}

// SetPatch adds or replaces a patch of the cluster "prod".
func (l *Lab) SetPatch(t *testing.T, name, text string) {
	t.Helper()
	ref, save := patches.LayerRef{Scope: fleet.ScopeCluster, Owner: "prod"}, patches.SaveOptions{NextInstall: true}
	if _, err := l.Manager.RemovePatch(t.Context(), "test", ref, name, save); err != nil && fleet.KindOf(err) != fleet.NotFound {
		t.Fatal(err)
	}
	if _, err := l.Manager.AddPatch(t.Context(), "test", ref, fleet.Patch{Name: name, Text: text}, -1, save); err != nil {
		t.Fatal(err)
	}
}

// ConfigDiff lists the documents and fields in which the nodes differ from their settings.
func (l *Lab) ConfigDiff(t *testing.T) (text string) {
	t.Helper()
	p, err := l.Manager.Plan(t.Context(), patches.Change{}, patches.PlanOptions{Running: l.Ops.RunningConfig})
	if err != nil || len(p.Unreachable) > 0 || len(p.Broken) > 0 {
		t.Fatalf("plan %+v, %v", p, err)
	}
	for _, g := range p.Groups {
		for _, d := range g.Diff.Documents {
			text += d.Title() + " "
			for _, c := range d.Changes {
				text += c.Path + " "
			}
		}
	}
	return text
}

// AddRule adds a rule for labels and taints.
func (l *Lab) AddRule(t *testing.T, match string, labels map[string]string, taints ...fleet.Taint) fleet.Rule {
	t.Helper()
	rule, err := l.Manager.AddRule(t.Context(), "test", fleet.Rule{Match: match, Labels: labels, Taints: taints})
	if err != nil {
		t.Fatal(err)
	}
	return rule
}

// ClusterRecord returns the current record of the cluster "prod".
func (l *Lab) ClusterRecord(t *testing.T) fleet.Cluster {
	t.Helper()
	c, err := l.Store.Cluster(t.Context(), "prod")
	if err != nil {
		t.Fatal(err)
	}
	return c
}

// HostnamePatch is the start of a patch that sets a hostname. The caller appends the name.
const HostnamePatch = "apiVersion: v1alpha1\nkind: HostnameConfig\nauto: 'off'\nhostname: "
