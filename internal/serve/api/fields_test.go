package api_test

import (
	"cmp"
	"encoding/json"
	"reflect"
	"slices"
	"testing"
	"time"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/field"
)

// samples are valid values, by JSON name, for the fields whose tags offer none.
var samples = map[string]string{
	"endpoint": "https://203.0.113.10:6443", "talosVersion": "v1.13.9", "kubernetesVersion": "v1.35.1", "configForm": "v1.12.0", "privateMTU": "1400",
	"cluster": "first", "canaryCluster": "first", "config": "base", "schematic": "tools", "nodes": "2", "soak": "72h0m0s",
	"installDisk": "serial:S1", "ephemeralDisk": "wwid:eui.2", "patch": "machine: {}", "installImage": "example.com/installer:v1.13.9",
	"address": "198.51.100.7", "hostKey": "SHA256:47DEQpj8HBSa+/TImW+5JCeuQeRkm5NMpJWZG3hSuFU", "user": "#ws+lab", "password": "secret",
}

// newFilledRequest returns a T with a value in every field but those in skip.
func newFilledRequest[T any](l *lab, skip ...string) T {
	l.Helper()
	var request T
	for _, f := range field.Of(&request) {
		if slices.Contains(skip, f.Name) {
			continue
		}
		text := cmp.Or(f.Tag.Get("placeholder"), map[reflect.Kind]string{reflect.Bool: "true", reflect.Int: "7"}[f.Kind], "sample")
		if len(f.Values) > 0 {
			text = f.Values[len(f.Values)-1]
		}
		l.must(f.SetText(cmp.Or(samples[f.Name], text)))
	}
	return request
}

// assertStored fails unless the JSON of record has every value of request, except those in skip. A reference matches by name or id.
func (l *lab) assertStored(request, record any, skip ...string) {
	l.Helper()
	got := l.asJSON(record)
	for name, sent := range l.asJSON(request) {
		ref, _ := got[name].(map[string]any)
		same := func(v any) bool { return reflect.DeepEqual(v, sent) }
		if !slices.Contains(skip, name) && !slices.ContainsFunc([]any{got[name], ref["name"], ref["id"]}, same) {
			l.Errorf("%T: %s was sent as %v, and %T has %v", request, name, sent, record, got[name])
		}
	}
}

func (l *lab) asJSON(v any) (object map[string]any) {
	l.Helper()
	text, err := json.Marshal(v)
	l.must(err)
	l.must(json.Unmarshal(text, &object))
	return object
}

// newLabWithReferences returns a lab with the records that samples name, and the id of a vSwitch.
func newLabWithReferences(t *testing.T) (l *lab, vSwitch string) {
	t.Helper()
	l, ctx := newLab(t), t.Context()
	_, err := l.CreateConfig(ctx, client.NewConfig{Name: "base"})
	l.must(err)
	_, err = l.CreateSchematic(ctx, client.NewSchematic{Name: "tools", YAML: "customization: {extraKernelArgs: [quiet]}"})
	l.must(err)
	_, err = l.CreateCluster(ctx, client.NewCluster{Name: "first", Endpoint: samples["endpoint"]})
	l.must(err)

	account, err := l.app.Store.CreateAccount(ctx, fleet.Account{Name: "lan", Provider: fleet.HetznerRobot, User: "#ws+lan", Password: "secret"})
	l.must(err)
	_, err = l.app.Store.SyncServers(ctx, account.ID, nil, []fleet.VSwitch{{ProviderID: "4321", Name: "lan", VLAN: 4001}}, time.Now())
	l.must(err)
	all, err := l.VSwitches(ctx)
	l.must(err)
	return l, all.Items[0].ID
}

func TestEveryFieldOfAClusterIsStored(t *testing.T) {
	t.Parallel()
	l, vSwitch := newLabWithReferences(t)

	n := newFilledRequest[client.NewCluster](l, "secrets", "loadBalancer", "cloudNetwork") // they must exist at Hetzner
	n.VSwitch = vSwitch
	_, err := l.CreateCluster(t.Context(), n)
	l.must(err)
	created, err := l.Cluster(t.Context(), n.Name)
	l.must(err)
	l.assertStored(n, created)

	change := newFilledRequest[client.ClusterChange](l, "why", "nextInstall", "loadBalancer", "cloudNetwork")
	change.VSwitch = &vSwitch
	_, err = l.UpdateCluster(t.Context(), "first", change)
	l.must(err)
	changed, err := l.Cluster(t.Context(), "first")
	l.must(err)
	l.assertStored(change, changed)
	l.assertStored(change, n, "configForm") // a new cluster takes every other field, too
}

func TestEveryFieldOfAServerIsStored(t *testing.T) {
	t.Parallel()
	l, _ := newLabWithReferences(t)

	n := newFilledRequest[client.NewServer](l)
	_, err := l.AddServer(t.Context(), n)
	l.must(err)
	change := newFilledRequest[client.AssignmentChange](l, "modernise", "force", "nextInstall")
	_, err = l.AssignServer(t.Context(), n.Name, change)
	l.must(err)

	s, err := l.Server(t.Context(), n.Name)
	l.must(err)
	l.assertStored(n, s, "address", "hostKey")
	if s.IPv4 != n.Address || !slices.Equal(s.HostKeys, []string{n.HostKey}) {
		t.Errorf("address %s, host keys %v", s.IPv4, s.HostKeys)
	}
	l.assertStored(change, s.Assignment)
}

func TestEveryFieldOfAConfigAPolicyAndAnAccountIsStored(t *testing.T) {
	t.Parallel()
	l, _ := newLabWithReferences(t)

	n := newFilledRequest[client.NewConfig](l, "modernise")
	_, err := l.CreateConfig(t.Context(), n)
	l.must(err)
	config, err := l.Config(t.Context(), n.Name)
	l.must(err)
	l.assertStored(n, config)

	_, err = l.CreateCluster(t.Context(), client.NewCluster{Name: "second", Endpoint: samples["endpoint"]})
	l.must(err)
	settings := newFilledRequest[client.Policy](l)
	policy, err := l.SetPolicy(t.Context(), "second", settings)
	l.must(err)
	l.assertStored(settings, policy)

	login := newFilledRequest[client.NewAccount](l)
	_, err = l.AddAccount(t.Context(), login)
	l.must(err)
	account, err := l.app.Store.Account(t.Context(), login.Name) // REST never returns credentials
	l.must(err)
	l.assertStored(login, field.Convert[client.NewAccount](account))
}

func TestEveryFieldIsDescribed(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	var doc struct {
		Components struct {
			Schemas map[string]struct {
				Properties map[string]struct {
					Description string
					Enum        []any
				}
			}
		}
	}
	resp, _ := l.rawRequest("GET", "/openapi.json", "")
	l.must(json.NewDecoder(resp.Body).Decode(&doc))

	for _, request := range []any{
		client.NewCluster{},
		client.ClusterChange{},
		client.NewServer{},
		client.AssignmentChange{},
		client.NewConfig{},
		client.NewAccount{},
		client.Credentials{},
		client.Policy{},
	} {
		name := reflect.TypeOf(request).Name()
		properties := doc.Components.Schemas[name].Properties
		for _, f := range field.Of(request) {
			if p := properties[f.Name]; p.Description == "" && p.Enum == nil {
				t.Errorf("%s.%s has no description in OpenAPI", name, f.Name)
			}
			delete(properties, f.Name)
		}
		for property := range properties {
			if !slices.Contains([]string{"patches", "variables", "setup"}, property) { // they have their own flags
				t.Errorf("%s.%s has a type that package field skips: it gets no flag and no input", name, property)
			}
		}
	}
}
