package web_test

import (
	"net/http"
	"net/url"
	"testing"
	"time"

	"github.com/talos-manager/talos-manager/internal/base/tier"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

// On the installs page, a question can be answered and a failed install retried.
func TestInstallsAreAnsweredSideBySide(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	l.populate(t)
	var ids []string
	for _, name := range []string{"server-1", "server-2", "server-3", "server-5"} {
		ids = append(ids, l.operationsOf(t, name)[0].ID)
	}

	path := "/installs?" + url.Values{"operation": ids}.Encode()
	p := l.get(t, path, http.StatusOK)
	p.assertText(t, "1 awaiting input", "2 failed", "1 in progress", "Waiting for the image to be written", "500 MB of 1 GB", "To continue, answer with S123", "etcd of prod")
	p = l.submit(t, p, "/operations/"+ids[1]+"/answer", nil, http.StatusUnprocessableEntity)
	p.assertText(t, "An answer is required", "1 awaiting input", "server-1")

	if p = l.submit(t, p, "/operations/"+ids[1]+"/answer", url.Values{"answer": {"S123"}}, http.StatusOK); p.path != path {
		t.Errorf("answering led to %s", p.path)
	}
	if op, err := l.store.Operation(t.Context(), ids[1]); err != nil || op.Answer != "S123" {
		t.Errorf("answered %q, %v", op.Answer, err)
	}

	l.submit(t, p, "/operations/"+ids[2]+"/retry", nil, http.StatusPreconditionFailed).assertText(t, "Server server-3 is already a node of its cluster", "server-1")
	l.submit(t, p, "/operations/"+ids[3]+"/retry", nil, http.StatusOK).assertText(t, "Retried at")
	if op, err := l.store.Operation(t.Context(), ids[3]); err != nil || op.State.IsFinal() {
		t.Errorf("it is %s, %v", op.State, err)
	}
	l.get(t, "/installs?operation=nobody", http.StatusNotFound)
	l.get(t, "/installs", http.StatusOK).assertText(t, "server-1", "server-4")
}

func TestAServerIsAddedByHand(t *testing.T) {
	tier.Integration(t, tier.Slow)
	t.Parallel()
	l := newLab(t)
	p := l.get(t, "/servers/add", http.StatusOK)
	p.assertText(t, "Requirements", "ssh-ed25519")
	p = l.submit(t, p, "/servers/add", url.Values{"name": {"rack-7"}, "address": {"rack-7.example.com"}}, http.StatusUnprocessableEntity)
	if f := defaultFormValues(p.form(t, "/servers/add")); f.Get("name") != "rack-7" || f.Get("address") != "rack-7.example.com" {
		t.Errorf("what was typed is gone: %v", f)
	}
	p = l.submit(t, p, "/servers/add", url.Values{"address": {"198.51.100.77"}, "architecture": {"arm64"}}, http.StatusOK)
	s := l.serverNamed(t, "rack-7")
	p.assertText(t, "Added rack-7", "198.51.100.77", "not inspected yet", "Probe server")
	if s.Provider != fleet.Manual || s.Architecture != fleet.ARM64 || p.path != "/servers/add?server="+s.ID {
		t.Errorf("%+v at %s", s, p.path)
	}
	l.submit(t, p, "/servers/add/probe", nil, http.StatusOK).assertText(t, "198.51.100.77")
	l.addAccounts(t)
	l.rentServers(t, "rented")
	l.get(t, "/servers/add?server="+l.serverNamed(t, "rented").ID, http.StatusUnprocessableEntity)
}

func TestTheLastInstallLeadsToTheKubeconfig(t *testing.T) {
	t.Parallel()
	l, plane, worker := newWizardLab(t)
	c := l.assignToNewCluster(t, plane, worker)
	var ids []string
	done := workflow.Change{State: fleet.Succeeded, Finished: ptr(time.Now()), Release: true}
	for i, change := range []workflow.Change{done, {State: fleet.Waiting, Release: true}} {
		ids = append(ids, l.addOperation(t, fleet.Operation{Kind: "server.install", ServerID: []string{plane.ID, worker.ID}[i], ClusterID: c.ID}, change).ID)
	}
	must(t, l.store.MarkBootstrapped(t.Context(), c.ID, time.Now()))
	path := "/installs?" + url.Values{"operation": ids}.Encode()
	p := l.get(t, path, http.StatusOK)
	p.assertText(t, "1 of 2 done")
	p.assertNoText(t, "kubeconfig")

	l.updateOperation(t, ids[1], done)
	l.get(t, path, http.StatusOK).assertText(t, "2 of 2 done", "Download kubeconfig", "Open prod")
}
