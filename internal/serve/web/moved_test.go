package web_test

import (
	"net/http"
	"strings"
	"testing"

	"github.com/talos-manager/talos-manager/internal/store"
)

// releasedAddresses lists the pages of earlier releases, each with words that belong to its content.
var releasedAddresses = map[string]string{
	"/":          "prod",
	"/search":    "Search",
	"/events":    "created prod",
	"/accounts":  "robot",
	"/notifiers": "Slack",
	"/settings":  "API token",

	"/servers":                          "server-0",
	"/servers/add":                      "address",
	"/servers/assign?server=server-6":   "server-6",
	"/servers/vswitch?server=server-6":  "vSwitch",
	"/rescue?server=server-6":           "server-6",
	"/apply?server=server-3":            "server-3",
	"/servers/server-3":                 "server-3",
	"/servers/server-3/config":          "server-3",
	"/servers/server-3/inside":          "server-3",
	"/servers/server-3/operations":      "Install",
	"/servers/server-3/events":          "server-3",
	"/servers/server-3/logs":            "server-3",
	"/logs":                             "Logs",
	"/mirror":                           "mages",
	"/install?server=server-6":          "Install",
	"/install/disks?server=server-6":    "server-6",
	"/install/boot?server=server-6":     "Install",
	"/install/plan?server=server-6":     "server-6",
	"/installs":                         "server-1",
	"/operations":                       "server-1",
	"/operations/{operation}":           "Bootstrap",
	"/clusters":                         "prod",
	"/clusters/adopt":                   "talosconfig",
	"/clusters/prod":                    "prod",
	"/clusters/prod/nodes":              "node-3",
	"/clusters/prod/adopt":              "prod",
	"/clusters/prod/versions":           "v1.14.1",
	"/clusters/prod/rollouts":           "prod",
	"/clusters/prod/access":             "ubeconfig",
	"/clusters/prod/settings":           "MTU",
	"/clusters/prod/health":             "prod",
	"/clusters/prod/secrets":            "ecrets",
	"/configs":                          "Configs",
	"/recipes":                          "Recipes",
	"/modernise":                        "patches",
	"/schematics":                       "Schematics",
	"/schematics/new":                   "xtensions",
	"/rules":                            "Rules",
	"/layers/cluster/{cluster}":         "prod",
	"/layers/cluster/{cluster}/history": "prod",
}

func TestAddressesOfEarlierReleasesLeadToTheirContent(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	l.populate(t)
	cluster, err := l.store.Cluster(t.Context(), "prod")
	must(t, err)
	ops, err := l.store.Operations(t.Context(), store.OperationFilter{Kind: "cluster.bootstrap"})
	must(t, err)
	ids := strings.NewReplacer("{cluster}", cluster.ID, "{operation}", ops[0].ID)

	for address, words := range releasedAddresses {
		if p := l.get(t, ids.Replace(address), http.StatusOK); !strings.Contains(p.text(), words) {
			t.Errorf("%s leads to %s, which lacks %q", address, p.path, words)
		}
	}
}
