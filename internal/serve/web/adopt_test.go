package web_test

import (
	"net/http"
	"net/url"
	"testing"
	"time"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/machineconfig"
	"github.com/talos-manager/talos-manager/internal/serve/web/webtest"
	"github.com/talos-manager/talos-manager/internal/simulator"
	"github.com/talos-manager/talos-manager/internal/simulator/world"
)

// The user uploads a control plane's config and takes over the running cluster. Nothing is installed.
func TestARunningClusterIsTakenOverByItsPages(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	l.addAccounts(t)
	l.rentServers(t, "home-1", "home-2")
	m := l.sim.World.Machines()[0]
	secrets, err := machineconfig.QuickSecrets("v1.13.9", time.Now())
	must(t, err)
	files, err := machineconfig.Generate(machineconfig.GenerateOptions{
		Secrets: secrets, ClusterName: "home", Endpoint: "https://" + m.IPv4.String() + ":6443", TalosVersion: "v1.13.9",
		Patches: []machineconfig.Patch{{Name: "hand", Text: "machine: {sysctls: {net.core.somaxconn: '65535'}}\ncluster: {network: {podSubnets: [10.42.0.0/16]}}"}},
	})
	must(t, err)
	must(t, l.sim.CreateExternalCluster(t.Context(), simulator.ExternalCluster{TalosVersion: "v1.13.9", ControlPlaneConfig: files.ControlPlane, Talosconfig: files.Talosconfig, ControlPlanes: []*world.Machine{m}}))

	p := l.upload(t, "/clusters", files.ControlPlane, url.Values{"form": {"cluster"}, "name": {"home"}}, http.StatusOK)
	p.assertText(t, "Created home. Now adopt its nodes", "Machine config import", "Talos v1.13.9", "10.42.0.0/16", "somaxconn")
	server := "/servers/" + l.serverNamed(t, "home-1").ID
	home, role := "home", fleet.ControlPlane
	_, err = l.app.Manager.Assign(t.Context(), "ada", "home-1", client.AssignmentChange{Cluster: &home, Role: new(string(role))})
	must(t, err)
	l.get(t, server, http.StatusOK).assertText(t, "Not adopted", "Adopt…")
	l.get(t, "/install?server=home-1", http.StatusOK).assertText(t, "Skipped: 1 server", "It is already running in its cluster; adopt it instead")
	c, err := l.store.Cluster(t.Context(), "home")
	must(t, err)
	l.get(t, "/clusters/"+c.ID, http.StatusOK).assertText(t, "Adopt nodes…")

	at := "/clusters/" + c.ID + "/adopt"
	b := l.openTab(t, webtest.Options{}, at)
	b.ClickText("Find and adopt nodes")
	b.WaitForText("Adopted 1 node", "home-1", "v1.13.9")
	b.AssertNoErrors()
	l.submit(t, l.get(t, at, http.StatusOK), at, nil, http.StatusOK).assertText(t, "No nodes of this cluster found on 1 server")
	if s := l.serverNamed(t, "home-1"); s.State != fleet.Configured && s.State != fleet.Ready {
		t.Errorf("it is %s", s.State)
	}
}

// The user uploads the talosconfig of an unknown cluster, previews the result and takes it over.
func TestAClusterIsTakenOverByItsTalosconfigOnAPage(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	l.addAccounts(t)
	l.rentServers(t, "home-1")
	m := l.sim.World.Machines()[0]
	secrets, err := machineconfig.QuickSecrets("v1.13.9", time.Now())
	must(t, err)
	files, err := machineconfig.Generate(machineconfig.GenerateOptions{
		Secrets: secrets, ClusterName: "home", Endpoint: "https://" + m.IPv4.String() + ":6443", TalosVersion: "v1.13.9",
		Patches: []machineconfig.Patch{{Name: "hand", Text: "machine: {sysctls: {net.core.somaxconn: '65535'}}"}},
	})
	must(t, err)
	must(t, l.sim.CreateExternalCluster(t.Context(), simulator.ExternalCluster{TalosVersion: "v1.13.9", ControlPlaneConfig: files.ControlPlane, Talosconfig: files.Talosconfig, ControlPlanes: []*world.Machine{m}}))

	const at = "/clusters/adopt"
	form := url.Values{"form": {"adopt"}, "name": {"home"}, "nodes": {m.IPv4.String()}, "do": {"try"}}
	l.upload(t, at, files.Talosconfig, form, http.StatusOK).assertText(t, "Not adopted yet", "home-1", "Would be imported", "somaxconn")
	if _, err := l.store.Cluster(t.Context(), "home"); fleet.KindOf(err) != fleet.NotFound {
		t.Errorf("looking wrote it: %v", err)
	}
	form.Set("do", "adopt")
	l.upload(t, at, files.Talosconfig, form, http.StatusOK).assertText(t, "Adopted 1 node", "home-1", "somaxconn")
	if s := l.serverNamed(t, "home-1"); !s.IsNode() {
		t.Errorf("it is %s", s.State)
	}

	// The node runs in the simulator, so its services tab has answers.
	waitForEvent(t, l.openStream(t, l.get(t, "/servers/home-1/services", http.StatusOK)), "patch", "kubelet")
	for section, words := range map[string]string{"disks": "EPHEMERAL", "network": m.IPv4.String() + "/", "containers": "apid", "system": "kernel argument"} {
		l.get(t, "/servers/home-1/services?ask=now&show="+section, http.StatusOK).assertText(t, words)
	}
	l.get(t, "/servers/home-1/services?ask=now&show=processes", http.StatusOK).assertText(t, "Load average")

	// It sends no logs to the manager, so these come from the node.
	waitForEvent(t, l.openStream(t, l.get(t, "/servers/home-1/logs", http.StatusOK)), "patch", "service[kubelet]")
	for query, line := range map[string]string{"log=apid": "service[apid]", "show=kernel": "[talos]"} {
		waitForEvent(t, l.openStream(t, l.get(t, "/servers/home-1/services?"+query, http.StatusOK)), "patch", line)
	}
	l.get(t, "/servers/home-1/logs?ask=now&log=nope", http.StatusOK).assertText(t, "has no log for", "apid")
}
