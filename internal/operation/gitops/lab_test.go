package gitops_test

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/manage/managetest"
	"github.com/talos-manager/talos-manager/internal/operation/gitops"
)

// prodFile is a small fleet. Tests refer to its line numbers.
const prodFile = `kind: Config
name: base
patches:
  - name: sysctls
    patch:
      machine:
        sysctls: {vm.max_map_count: "262144", fs.file-max: "9000"}
---
kind: Cluster
name: prod
endpoint: https://k8s.example.com:6443
talosVersion: v1.13.4
kubernetesVersion: v1.35.2
config: base
privateNetwork: 10.0.0.0/16
--- {kind: Server, name: cp-1, cluster: prod, role: controlplane, privateIP: 10.0.0.2}
--- {kind: Server, name: db-1, cluster: prod, role: worker, privateIP: 10.0.0.3}
`

// prodWith returns prodFile with pairs of old and new text replaced.
func prodWith(pairs ...string) string { return strings.NewReplacer(pairs...).Replace(prodFile) }

// prodAnd returns prodFile with more fields for the cluster, from line 16 on.
func prodAnd(fields string) string { return prodWith("/16\n", "/16\n"+fields+"\n") }

type filesLab struct {
	*managetest.Lab
	t        *testing.T
	messages int // test messages to alert channels
}

// newFilesLab returns a manager that has applied prodFile.
func newFilesLab(t *testing.T) *filesLab {
	t.Helper()
	l := &filesLab{Lab: newLab(t), t: t}
	l.OnTestMessage(func(context.Context, fleet.Notifier) error {
		l.messages++
		return nil
	})
	l.RentServers(t, "cp-1", "db-1", "db-2")
	l.apply(prodFile)
	return l
}

// start makes prod a cluster that runs.
func (l *filesLab) start() {
	l.t.Helper()
	must(l.t, l.Store.MarkBootstrapped(l.t.Context(), l.prod().ID, time.Now()))
	l.SetServerState(l.t, "cp-1", fleet.Ready)
	l.SetServerState(l.t, "db-1", fleet.Ready)
}

func (l *filesLab) prod() fleet.Cluster { return ok(l.Store.Cluster(l.t.Context(), "prod"))(l.t) }

func files(text string) client.FleetFiles {
	return client.FleetFiles{Files: []client.File{{Name: "f.yaml", Text: text}}}
}

func pruning(text string) client.FleetFiles {
	r := files(text)
	r.Prune = true
	return r
}

func (l *filesLab) apply(text string) gitops.Result {
	l.t.Helper()
	return ok(l.Files.Apply(l.t.Context(), "test", files(text)))(l.t)
}

func (l *filesLab) plan(r client.FleetFiles) gitops.Result {
	l.t.Helper()
	return ok(l.Files.Plan(l.t.Context(), r))(l.t)
}

func (l *filesLab) export() string {
	l.t.Helper()
	return ok(l.Files.Export(l.t.Context(), "test", client.ExportRequest{}))(l.t).Fleet
}

// summarize returns a line for each change and refusal: "change Cluster prod: endpoint", "f.yaml:3 invalid: …".
func summarize(p gitops.Result) string {
	var lines []string
	for _, c := range p.Changes {
		var paths []string
		for _, f := range c.Fields {
			paths = append(paths, f.Path)
		}
		lines = append(lines, strings.TrimSuffix(fmt.Sprintf("%s %s %s: %s", c.Op, c.Kind, c.Name, strings.Join(paths, " ")), ": "))
	}
	for _, r := range p.Refusals {
		lines = append(lines, fmt.Sprintf("%s:%d %s: %s (%s)", r.File, r.Line, r.Kind, r.Message, r.Hint))
	}
	return strings.Join(lines, "\n")
}

func (l *filesLab) assertPlan(reason string, r client.FleetFiles, want ...string) {
	l.t.Helper()
	if got := summarize(l.plan(r)); got != strings.Join(want, "\n") {
		l.t.Errorf("%s: the plan is\n%s\nwant\n%s", reason, got, strings.Join(want, "\n"))
	}
}

// assertRefused checks that the plan has one refusal with all the texts, and that an apply fails and changes nothing.
func (l *filesLab) assertRefused(reason string, r client.FleetFiles, texts ...string) {
	l.t.Helper()
	p := l.plan(r)
	p.Changes = nil
	got := summarize(p)
	for _, text := range texts {
		if len(p.Refusals) != 1 || !strings.Contains(got, text) {
			l.t.Errorf("%s: got\n%s\nwant one refusal with %q", reason, got, text)
			return
		}
	}

	before := l.export()
	if _, err := l.Files.Apply(l.t.Context(), "test", r); string(fleet.KindOf(err)) != p.Refusals[0].Kind || l.export() != before {
		l.t.Errorf("%s: the apply returned %v, or changed records", reason, err)
	}
}
