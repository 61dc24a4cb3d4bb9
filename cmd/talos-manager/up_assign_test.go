package main

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"testing"

	"github.com/talos-manager/talos-manager/internal/serve/app"
)

func TestUpGivesServersAPrivateAddress(t *testing.T) {
	t.Parallel()
	u := startNewUser(t)
	u.lab.sim.AddCloud(u.lab.token, "cp")
	u.lab.sim.AddCloud(u.lab.token, "wa")
	u.expect("HCLOUD_TOKEN="+u.lab.token+" talos-manager up prod --servers cp --yes", 0)
	u.expect("talos-manager cluster update prod --private-network 10.9.0.0/24", 0)
	u.expect("talos-manager up prod --servers wa --yes", 0, "healthy: 2 nodes")
	u.expect("talos-manager server show wa -o jsonpath=.assignment.privateIP", 0, "10.9.0.2")
}

func TestUpAssignsServersOnAnOlderManager(t *testing.T) {
	t.Parallel()
	u := startNewUser(t)
	u.lab.sim.AddCloud(u.lab.token, "db.fsn.example.com")
	u.lab.sim.AddCloud(u.lab.token, "db.hel.example.com")
	u.expect("HCLOUD_TOKEN="+u.lab.token+" talos-manager up --servers nobody --yes", 4, "Started a manager in the background")

	running, _ := app.FindRunning(u.dataDir)
	manager, err := url.Parse(running.URL)
	if err != nil {
		t.Fatal(err)
	}
	routes := http.NewServeMux()
	routes.Handle("/", &httputil.ReverseProxy{Rewrite: func(r *httputil.ProxyRequest) { r.SetURL(manager) }})
	routes.Handle("/api/v1/servers/assign", http.NotFoundHandler())
	routes.HandleFunc("/api/v1/version", func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", "application/json")
		fmt.Fprint(w, `{"version": "0.3.0"}`)
	})
	older := httptest.NewServer(routes)
	t.Cleanup(older.Close)

	u.expect("token=$(talos-manager token create older -o jsonpath=.token)", 0)
	up := "talos-manager up prod --yes --token $token --url " + older.URL
	u.expect(up+" --servers all --cni cilium", 6, "too old for these flags")
	u.expect(up+" --servers all", 0, "New cluster prod, at https://", "is named db.")
	u.expectReadyNodes("db", "db-hel-example-com")

	// The record of a removed cluster has no endpoint.
	u.expect("talos-manager down prod --wipe --keep-record --yes", 0)
	u.expect("talos-manager cluster update prod --private-network 10.9.0.0/24", 0)
	u.lab.sim.AddCloud(u.lab.token, "next")
	u.expect(up+" --servers next", 0, "too old to choose private addresses")
	u.expectReadyNodes("next")
}
