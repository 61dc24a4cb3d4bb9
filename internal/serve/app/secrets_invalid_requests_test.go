package app_test

import (
	"strconv"
	"strings"

	"filippo.io/age"

	"github.com/talos-manager/talos-manager/client"
)

// sendInvalidRequests sends requests that must be rejected, each with a secret in the part that the error refers to. It also
// sends dry runs.
func (l *lab) sendInvalidRequests() {
	l.Helper()
	secretValue := l.trackSecret("what was given by mistake", "open-mistake-sesame")
	l.secrets[len(l.secrets)-1].notInConfig = true
	registry := func(value string) string {
		return "apiVersion: v1alpha1\nkind: RegistryAuthConfig\nname: m.example.com\nusername: ci\npassword: " + value + "\n"
	}
	texts := map[string]string{
		"no YAML after a secret":         registry(secretValue) + "x: [\n",
		"no YAML at a secret":            registry("\"" + secretValue),
		"a list instead of a secret":     registry("[" + secretValue + "]"),
		"a map instead of a secret":      registry("{" + secretValue + ": " + secretValue + "}"),
		"an unknown field":               registry(secretValue) + "passwort: " + secretValue + "\n",
		"a key twice":                    registry(secretValue) + "password: " + secretValue + "\n",
		"a key that is no key":           "apiVersion: v1alpha1\nkind: WireguardConfig\nname: wg1\nprivateKey: " + secretValue + "\n",
		"an unknown variable":            registry(secretValue + "-${nobody}"),
		"a provider that there is not":   "apiVersion: v1alpha1\nkind: VolumeConfig\nname: EPHEMERAL\nencryption:\n  provider: rot13\n  keys: [{slot: 1, static: {passphrase: " + secretValue + "}}]\n",
		"an operation on nothing":        `[{"op": "replace", "path": "/machine/registries/config/none/auth/password", "value": "` + secretValue + `"}]`,
		"an operation that there is not": `[{"op": "hide", "path": "/machine/token", "value": "` + secretValue + `"}]`,
		"a test that fails":              `[{"op": "test", "path": "/machine/token", "value": "` + secretValue + `"}]`,
		"a token that is none":           "cluster:\n  token: " + secretValue + "\nmachine:\n  token: [" + secretValue + "]\n",
		"a variable of a secret kind":    registry("${opener"),
	}
	for why, text := range texts {
		for layer, owner := range map[string]string{"cluster": "prod", "config": "base", "server": "worker-1"} {
			at := "/api/v1/layers/" + layer + "/" + owner
			l.assertRejected(why, "POST", at+"/patches", client.NewPatch{LayerSave: client.LayerSave{Why: secretValue}, Patch: client.Patch{Name: "mistake", Text: text}})
		}
		l.rawRequest("POST", "/api/v1/lint", client.LintRequest{Text: text, TalosVersion: "v1.14.1"})
		l.modernise(text)
		l.rawRequest("POST", "/api/v1/plan", client.PlanRequest{Layers: []client.PlannedLayer{{LayerRef: client.LayerRef{Scope: "cluster", Owner: "prod"}, ConfigContents: configWithPatch(text)}}})
		l.assertRejected(why, "PATCH", "/api/v1/servers/metal-cp-1/assignment", client.AssignmentChange{Patch: &text})
		l.assertRejected(why, "POST", "/api/v1/configs", client.NewConfig{Name: "mistake", ConfigContents: configWithPatch(text)})
		l.sendInvalidFile(why, "kind: Server\nname: worker-1\ncluster: prod\nrole: worker\npatches: [{name: mistake, patch: "+strconv.Quote(text)+"}]\n")
	}

	l.sendMalformedRequests(secretValue)
	l.sendWrongCredentials(secretValue)
	l.sendDryRuns()
	l.sendFleetFiles(secretValue)
}

func (l *lab) sendInvalidFile(why, text string) {
	l.Helper()
	files := client.FleetFiles{Files: []client.File{{Name: "mistake.yaml", Text: text}}}
	l.rawRequest("POST", "/api/v1/fleet/plan", files)
	l.assertRejected(why, "POST", "/api/v1/fleet/apply", files)
}

// sendFleetFiles exports the fleet, plans a copy of a config, and sends files with a secret in each place that takes one.
func (l *lab) sendFleetFiles(secretValue string) {
	l.Helper()
	identity, err := age.GenerateX25519Identity()
	l.must(err)
	e, err := l.Export(l.Context(), client.ExportRequest{Recipients: []string{identity.Recipient().String()}})
	l.must(err)
	l.output.add("the export", e.Fleet+e.Secrets+strings.Join(e.Notes, "\n"))
	changed := strings.ReplaceAll(e.Fleet, "name: base\n", "name: copy\n")
	l.rawRequest("POST", "/api/v1/fleet/plan", client.FleetFiles{Files: []client.File{{Name: "fleet.yaml", Text: changed}}})

	for _, text := range []string{
		"{kind: Account, name: x, provider: hetzner_cloud, token: SECRET}",
		"{kind: Account, name: x, provider: hetzner_cloud, token: [SECRET]}",
		"{kind: Account, name: x, provider: hetzner_cloud, tokn: SECRET}",
		"{kind: Cluster, name: x, endpoint: 'https://203.0.113.5:6443', secrets: 'cluster: {id: [SECRET]}'}",
		"{kind: Cluster, name: x, endpoint: 'ftp://u:SECRET@203.0.113.5:6443'}",
		"{kind: Config, name: x, variables: {hostname: SECRET}}",
		"{kind: Notifier, name: x, via: slack, address: SECRET}",
		"{kind: Secrets, name: x, values: {a: \"SECRET}}",
	} {
		l.sendInvalidFile(text, strings.ReplaceAll(text, "SECRET", secretValue))
	}
	l.assertRejected("a map instead of a file", "POST", "/api/v1/fleet/apply", `{"files": [{"name": "x", "text": {"token": "`+secretValue+`"}}]}`)
}

func configWithPatch(text string) client.ConfigContents {
	return client.ConfigContents{LayerContents: client.LayerContents{Patches: []client.Patch{{Name: "mistake", Text: text}}}}
}

func (l *lab) assertRejected(why, method, path string, body any) {
	l.Helper()
	if status, text := l.send(method, path, body); status < 400 {
		l.Errorf("%s: %s %s is not refused: %s", why, method, path, text)
	}
}

// modernise calls the route that echoes its input, so only its errors are recorded.
func (l *lab) modernise(text string) {
	l.Helper()
	r, err := l.Client.Modernise(l.Context(), client.ModerniseRequest{Text: text, TalosVersion: "v1.14.1", All: true})
	if err == nil && r.Text == "" && r.ControlPlane == "" && strings.TrimSpace(text) != "" {
		l.Errorf("nothing is left of %q", text)
	}
}

func (l *lab) sendMalformedRequests(secretValue string) {
	l.Helper()
	layer := "/api/v1/layers/cluster/prod"
	for why, body := range map[string]string{
		"no JSON":                    `{"patch": {"name": "x", "text": "` + secretValue,
		"a map instead of a text":    `{"patch": {"name": "x", "text": {"password": "` + secretValue + `"}}}`,
		"a number instead of a text": `{"patch": {"name": "x", "text": 7}, "why": {"` + secretValue + `": 1}}`,
		"a patch without a name":     `{"patch": {"name": "", "text": "password: ` + secretValue + `"}}`,
		"a field that is misspelt":   `{"patch": {"name": "x", "txt": "` + secretValue + `"}}`,
		"a role that there is not":   `{"patch": {"name": "x", "text": "machine: {token: ` + secretValue + `}", "role": "boss"}}`,
	} {
		l.assertRejected(why, "POST", layer+"/patches", body)
	}
	l.assertRejected("a variable that is taken", "PUT", layer+"/variables/hostname", client.VariableChange{Value: secretValue})
	l.assertRejected("a variable with a zero byte", "PUT", layer+"/variables/secret", client.VariableChange{Value: secretValue + "\x00"})
	l.assertRejected("a revision that is none", "PUT", layer, client.LayerUpdate{LayerSave: client.LayerSave{Base: "0123"}, ConfigContents: configWithPatch("machine: {token: " + secretValue + "}")})
	l.assertRejected("secrets that are none", "POST", "/api/v1/clusters", client.NewCluster{Name: "x", Endpoint: "https://203.0.113.5:6443", Secrets: "cluster: {secret: " + secretValue + ", id: [" + secretValue + "]}"})
	l.assertRejected("an endpoint with a password", "POST", "/api/v1/clusters", client.NewCluster{Name: "x", Endpoint: "ftp://u:" + secretValue + "@203.0.113.5:6443"})
	l.assertRejected("a schematic with a secret", "POST", "/api/v1/schematics", client.NewSchematic{Name: "x", YAML: "customization: {extraKernelArgs: [\"siderolink.api=https://x/?jointoken=" + secretValue + "\"]}"})
	l.assertRejected("a recipe with a wrong secret", "POST", "/api/v1/recipes/registry-auth/apply", client.RecipeUse{Parameters: map[string]any{"registry": "r.io", "username": "ci", "password": secretValue + "\n" + secretValue}})
	l.assertRejected("a recipe with too many secrets", "POST", "/api/v1/recipes/registry-auth/apply", client.RecipeUse{Parameters: map[string]any{"registry": "r.io", "username": "ci", "password": secretValue, "auth": secretValue, "pasword": secretValue}})
	l.rawRequest("POST", "/api/v1/recipes/registry-auth/apply", client.RecipeUse{Parameters: map[string]any{"registry": "r.io", "username": "ci", "password": secretValue}})
}

func (l *lab) sendWrongCredentials(secretValue string) {
	l.Helper()
	l.assertRejected("a token of the Cloud", "POST", "/api/v1/accounts", client.NewAccount{Name: "x", Provider: client.HetznerCloud, Token: secretValue})
	l.assertRejected("a password of Robot", "POST", "/api/v1/accounts", client.NewAccount{Name: "y", Provider: client.HetznerRobot, User: "#ws+nobody", Password: secretValue})
	other, err := client.New(client.Options{URL: l.url, Token: "tm_" + secretValue})
	l.must(err)
	if _, err := other.Version(l.Context()); err == nil {
		l.Error("anybody may ask")
	} else {
		l.output.add("a wrong token", err.Error())
	}
}

// sendDryRuns previews changes, both against the records and against what a node runs.
func (l *lab) sendDryRuns() {
	l.Helper()
	ctx := l.Context()
	for _, layer := range l.allLayers() {
		_, err := l.Plan(ctx, client.PlanRequest{Layers: []client.PlannedLayer{{LayerRef: layer}}}) // plan to empty the layer
		l.must(err)
		v, err := l.Layer(ctx, layer)
		l.must(err)
		for _, p := range v.Patches {
			_, err = l.ModernisePatch(ctx, layer, p.Name, client.PatchModernise{TalosVersion: "v1.14.1", All: true, DryRun: true})
			l.must(err)
		}
	}

	l.addPatch(client.LayerRef{Scope: client.ScopeRole, Owner: "prod", Role: client.Worker}, "passphrase",
		"apiVersion: v1alpha1\nkind: VolumeConfig\nname: EPHEMERAL\nencryption:\n  provider: luks2\n  keys:\n    - slot: 1\n      static:\n        passphrase: "+l.trackSecret("another passphrase", "open-worker-sesame")+"\n")
	l.addPatch(client.LayerRef{Scope: client.ScopeRole, Owner: "prod", Role: client.ControlPlane}, "changed",
		"apiVersion: v1alpha1\nkind: RegistryAuthConfig\nname: p.example.com\nusername: ci\npassword: "+l.trackSecret("a password that a node does not have yet", "open-later-sesame")+"\n")
	p, err := l.Plan(ctx, client.PlanRequest{Running: true})
	l.must(err)
	if len(p.Groups) == 0 || p.Groups[0].From != "running" || len(p.Silent) != 0 {
		l.Errorf("the node was not compared with what it runs: %+v", p)
	}

	_, err = l.Plan(ctx, client.PlanRequest{Publish: []client.LayerRef{{Scope: client.ScopeConfig, Owner: "base"}}})
	l.must(err)
	l.assertRejected("a draft that is broken", "POST", "/api/v1/layers/config/base/publish", client.LayerSave{})
}
