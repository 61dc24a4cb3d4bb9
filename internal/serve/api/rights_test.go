package api_test

import (
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/rights"
	"github.com/talos-manager/talos-manager/internal/store"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

// tokenWith adds a person with these bindings, and returns a token that has their rights.
func (l *lab) tokenWith(name string, bindings ...rights.Binding) string {
	l.Helper()
	p, err := l.app.Store.CreatePerson(l.Context(), store.Person{Name: name, Roles: bindings})
	l.must(err)
	_, text, err := l.app.Access.IssueToken(l.Context(), store.Token{Name: name + "-laptop", Actor: name, OwnerID: p.ID, Roles: rights.All()})
	l.must(err)
	return text
}

func bind(role rights.Role, secrets bool, clusterID string) rights.Binding {
	return rights.Binding{Level: rights.Level{Role: role, Secrets: secrets}, ClusterID: clusterID}
}

// rightsLab has the clusters prod and staging. Both use the config shared. Only prod uses the config base and the schematic disks.
type rightsLab struct {
	*lab
	prod, staging string // IDs
	operation     string // in prod
}

func newRightsLab(t *testing.T) *rightsLab {
	l := &rightsLab{lab: newLab(t)}
	ctx := t.Context()
	l.addClusterWithControlPlane()
	for _, name := range []string{"base", "shared"} {
		_, err := l.CreateConfig(ctx, client.NewConfig{Name: name})
		l.must(err)
	}
	_, err := l.CreateSchematic(ctx, client.NewSchematic{Name: "disks"})
	l.must(err)
	staging, err := l.CreateCluster(ctx, client.NewCluster{Name: "staging", Endpoint: "https://203.0.113.20:6443", Config: "shared"})
	l.must(err)
	_, err = l.AssignServer(ctx, "cp-1", client.AssignmentChange{Config: new("base"), Schematic: new("disks")})
	l.must(err)
	_, err = l.AssignServer(ctx, "worker-1", client.AssignmentChange{Cluster: new("prod"), Role: new(client.Worker), Config: new("shared")})
	l.must(err)
	_, err = l.CreateRule(ctx, client.NewRule{Name: "workers", Cluster: "prod", Match: "worker", Labels: map[string]string{"a": "b"}})
	l.must(err)
	op, err := l.RescueServer(ctx, "metal-worker-1")
	l.must(err)
	l.finishOperation(op.ID, fleet.Succeeded)
	if op, err = l.RescueServer(ctx, "cp-1"); err != nil {
		t.Fatal(err)
	}
	l.finishOperation(op.ID, fleet.Succeeded)
	l.prod, l.staging, l.operation = op.Cluster.ID, staging.ID, op.ID
	return l
}

// pathInProd fills the parameters of a route's path with records of the cluster prod.
func (l *rightsLab) pathInProd(path string) string {
	return strings.NewReplacer(
		"/clusters/{ref}", "/clusters/prod", "/servers/{ref}", "/servers/cp-1", "/nodes/{ref}", "/nodes/cp-1", "/configs/{ref}", "/configs/base",
		"/schematics/{ref}", "/schematics/disks", "/rules/{id}", "/rules/workers", "/operations/{id}", "/operations/"+l.operation,
		"/layers/{scope}/{owner}", "/layers/cluster/prod", "{", "", "}", "",
	).Replace(path)
}

// Each route is asked by each kind of person. An unknown query parameter stops the request right after its authorization.
func TestWhoMayUseEachRoute(t *testing.T) {
	l := newRightsLab(t)
	type person struct{ title, token string }
	people := []person{{"none", l.tokenWith("nobody")}}
	for _, where := range []struct{ suffix, clusterID string }{{"", rights.Everywhere}, {"@prod", l.prod}} {
		for _, level := range []rights.Level{{Role: rights.Reader}, {Role: rights.Reader, Secrets: true}, {Role: rights.Operator}, {Role: rights.Administrator}, {Role: rights.Administrator, Secrets: true}} {
			title := string(level.Role[:1]) + map[bool]string{true: "+s"}[level.Secrets] + where.suffix
			people = append(people, person{title, l.tokenWith(fmt.Sprint("person-", len(people)), bind(level.Role, level.Secrets, where.clusterID))})
		}
	}
	// The most that one can be in another cluster gives no more in prod than reading does.
	stranger := l.tokenWith("stranger", bind(rights.Reader, false, l.prod), bind(rights.Administrator, true, l.staging))

	table := "# Who may use each route on a record of the cluster prod.\n" +
		"# none: a person without a role. r: reader, o: operator, a: administrator, +s: with secrets. @prod: only in that cluster.\n"
	doc := l.fetchOpenAPI()
	for _, path := range slices.Sorted(maps.Keys(doc.Paths)) {
		for _, method := range slices.Sorted(maps.Keys(doc.Paths[path])) {
			may := func(token string) bool {
				resp, e := l.rawRequest(strings.ToUpper(method), l.pathInProd(path)+"?stop=here", "", "Authorization", "Bearer "+token)
				if resp.StatusCode == http.StatusForbidden && !strings.Contains(e.Error.Hint, "person-5") {
					t.Errorf("%s %s: the refusal does not say who could: %+v", method, path, e.Error)
				}
				if resp.StatusCode != http.StatusForbidden && !strings.Contains(e.Error.Message, "unknown query parameter") {
					t.Errorf("%s %s: %d %+v", method, path, resp.StatusCode, e.Error)
				}
				return resp.StatusCode != http.StatusForbidden
			}
			var allowed []string
			for _, p := range people {
				if may(p.token) {
					allowed = append(allowed, p.title)
				}
			}
			hasTarget := strings.Contains(path, "{") && !strings.Contains(path, "/recipes/") && !strings.Contains(path, "/audit/")
			if hasTarget && may(stranger) != slices.Contains(allowed, "r@prod") {
				t.Errorf("%s %s: a role in another cluster counts", method, path)
			}
			table += fmt.Sprintf("%-6s %-58s %s\n", strings.ToUpper(method), strings.TrimPrefix(path, "/api/v1"), strings.Join(allowed, " "))
		}
	}

	assertGolden(t, "testdata/rights.txt", []byte(table))
}

func TestWhatARequestContainsCanNeedMoreThanItsRoute(t *testing.T) {
	l := newRightsLab(t)
	ctx := t.Context()
	operator := l.newClient(l.tokenWith("olga", bind(rights.Reader, false, rights.Everywhere), bind(rights.Operator, false, l.prod)), "")
	ofProd := l.newClient(l.tokenWith("paul", bind(rights.Administrator, true, l.prod)), "")
	noSecrets := l.newClient(l.tokenWith("nina", bind(rights.Administrator, false, rights.Everywhere)), "")
	prod, shared := client.LayerRef{Scope: "cluster", Owner: "prod"}, client.LayerRef{Scope: "config", Owner: "shared"}
	patch := client.Patch{Name: "mirror", Text: "machine:\n  registries:\n    config:\n      r.example.com:\n        auth: {username: u, password: swordfish}\n"}
	draft := client.LayerSave{Draft: true}
	for _, layer := range []client.LayerRef{prod, shared} {
		_, err := l.AddPatch(ctx, layer, client.NewPatch{Patch: patch})
		l.must(err)
	}
	labels := client.Patch{Name: "labels", Text: "machine:\n  nodeLabels:\n    a: b\n"}
	const recipient = "age1ql3z7hjy54pw3hyww5ayyfg7zqgvc7w3j2elw8zmrj2kg5sfn9aqmcac8p"
	export, err := l.Export(ctx, client.ExportRequest{})
	l.must(err)
	withBackups := strings.Replace(export.Fleet, "name: prod\n", fmt.Sprintf("name: prod\nbackups: {to: %s, recipient: %s}\n", t.TempDir(), recipient), 1)

	for _, c := range []struct {
		why     string
		err     error
		refusal string // "" if it is allowed
	}{
		{"an operator writes a draft", errOf(operator.AddPatch(ctx, prod, client.NewPatch{Patch: labels, LayerSave: draft})), ""},
		{"but does not publish it", errOf(operator.PublishLayer(ctx, prod, client.LayerSave{})), "requires the role administrator in cluster prod"},
		{"nor saves past the draft", errOf(operator.SetVariable(ctx, prod, "a", client.VariableChange{Value: "b"})), "publish the patches of cluster prod"},
		{"nor by a recipe", errOf(operator.ApplyRecipe(ctx, "kubespan", client.RecipeUse{Layer: &prod})), "requires the role administrator"},
		{"nor changes a schematic beside a draft", errOf(operator.ApplyRecipe(ctx, "nvidia-open", client.RecipeUse{Layer: &prod, LayerSave: draft, Schematic: "disks"})), "requires the role administrator"},
		{"a shared config can be read", errOf(ofProd.Layer(ctx, shared)), ""},
		{"publishing it needs all its clusters", errOf(ofProd.AddPatch(ctx, shared, client.NewPatch{Patch: labels})), "in another affected cluster"},
		{"also by a recipe", errOf(ofProd.ApplyRecipe(ctx, "kubespan", client.RecipeUse{Layer: &shared})), "in another affected cluster"},
		{"and so do its secrets", errOf(ofProd.LayerWithSecrets(ctx, shared)), "in another affected cluster"},
		{"the secrets of one's own cluster", errOf(ofProd.LayerWithSecrets(ctx, prod)), ""},
		{"an administrator has no secrets of patches", errOf(noSecrets.LayerWithSecrets(ctx, prod)), "reader with secrets in cluster prod"},
		{"nor of configs", errOf(noSecrets.ConfigWithSecrets(ctx, "shared")), "reader with secrets"},
		{"nor of machine configs", errOf(noSecrets.MachineConfig(ctx, "cp-1", true)), "reader with secrets"},
		{"nor by an export", errOf(noSecrets.Export(ctx, client.ExportRequest{Recipients: []string{recipient}})), "administrator with secrets globally"},
		{"nor by a backup key in files", errOf(noSecrets.ApplyFiles(ctx, client.FleetFiles{Files: []client.File{{Name: "fleet.yaml", Text: withBackups}}})), "with secrets"},
		{"other files are applied", errOf(noSecrets.ApplyFiles(ctx, client.FleetFiles{Files: []client.File{{Name: "fleet.yaml", Text: export.Fleet}}})), ""},
		{"a rule for one's own cluster", errOf(ofProd.CreateRule(ctx, client.NewRule{Cluster: "prod", Match: "cp", Labels: map[string]string{"a": "b"}})), ""},
		{"a rule for all clusters", errOf(ofProd.CreateRule(ctx, client.NewRule{Match: "cp", Labels: map[string]string{"a": "b"}})), "administrator globally"},
		{"a rule that is widened to all", errOf(ofProd.UpdateRule(ctx, "workers", client.RuleUpdate{Cluster: new("")})), "administrator globally"},
		{"an install over data", errOf(operator.InstallServer(ctx, "cp-1", client.InstallOptions{Wipe: true})), "requires the role administrator"},
		{"also by a disk policy", errOf(operator.InstallServer(ctx, "cp-1", client.InstallOptions{DiskPolicy: "wipe-ours"})), "requires the role administrator"},
		{"a patch on trial", errOf(operator.StartOperation(ctx, "server.apply", "cp-1", map[string]any{"mode": "try", "patch": labels.Text})), "requires the role administrator"},
		{"a trial in a shared config", errOf(ofProd.StartOperation(ctx, "server.apply", "worker-1", map[string]any{"mode": "try", "patch": labels.Text, "layer": "config/shared"})), "in another affected cluster"},
		{"an image of one's own", errOf(operator.StartOperation(ctx, "server.upgrade", "cp-1", map[string]any{"image": "r.example.com/i:v1.14.0"})), "requires the role administrator"},
		{"deleting objects of Kubernetes", errOf(operator.StartOperation(ctx, "cluster.kubernetes", "prod", map[string]any{"prune": true})), "requires the role administrator"},
	} {
		e, _ := c.err.(*client.Error)
		if c.refusal == "" && c.err != nil || c.refusal != "" && (e == nil || e.Kind != client.Forbidden || !strings.Contains(e.Message, c.refusal) || !strings.Contains(e.Hint, "admin")) {
			t.Errorf("%s: got %v, want %q", c.why, c.err, c.refusal)
		}
		if e != nil && strings.Contains(e.Message, "staging") {
			t.Errorf("%s: the refusal names a cluster that its reader may not see: %v", c.why, e)
		}
	}
}

func errOf[T any](_ T, err error) error { return err }

func TestAnOperatorStopsAWipeButDoesNotLetItGoOn(t *testing.T) {
	l := newRightsLab(t)
	ctx := t.Context()
	operator := l.newClient(l.tokenWith("olga", bind(rights.Reader, false, rights.Everywhere), bind(rights.Operator, false, l.prod)), "")
	wipe, err := l.InstallServer(ctx, "cp-1", client.InstallOptions{Wipe: true})
	l.must(err)
	l.must(errOf(operator.CancelOperation(ctx, wipe.ID)))
	l.assertError(errOf(operator.RetryOperation(ctx, wipe.ID)), client.Forbidden, 403, "requires the role administrator in cluster prod", "admin")
	l.assertError(errOf(operator.SkipStep(ctx, wipe.ID, "label the node")), client.Forbidden, 403, "requires the role administrator", "admin")

	// An operator installs, but the question whether data may be overwritten is for an administrator.
	install, err := operator.InstallServer(ctx, "worker-1", client.InstallOptions{})
	l.must(err)
	question := fleet.Question{Text: "Overwrite?", Answers: []string{"S1"}, RequireAll: true, Disks: []fleet.QuestionDisk{{Name: "S1", LosesData: true}}}
	l.writeOperation(install.ID, workflow.Change{State: fleet.Asking, Question: &question})
	l.assertError(errOf(operator.ApproveOperation(ctx, install.ID, "S1")), client.Forbidden, 403, "requires the role administrator", "admin")
	if results, err := operator.ApproveOperations(ctx, "S1", install.ID); err == nil && results.Items[0].Error == nil {
		t.Errorf("an answer to several operations got past the check: %+v", results)
	}
	l.must(errOf(l.ApproveOperation(ctx, install.ID, "S1")))

	// A name in the body reaches no further than one in the path.
	free, err := l.RescueServer(ctx, "metal-cp-1")
	l.must(err)
	l.finishOperation(free.ID, fleet.Failed)
	if results, err := operator.RetryOperations(ctx, client.RetryChange{}, free.ID); err == nil && results.Items[0].Error == nil {
		t.Errorf("an operator of prod retried an operation of a free server: %+v", results)
	}
}

// A plan renders patches that its sender wrote, with the secrets of the cluster. The errors of Talos quote parts of values.
func TestAPatchTakesNoSecretToWhereItsWriterCanReadIt(t *testing.T) {
	l := newRightsLab(t)
	ctx := t.Context()
	prod := client.LayerRef{Scope: "cluster", Owner: "prod"}
	for name, value := range map[string]string{"login": "swordfish/1", "api_token": "swordfish/2", "port": "514"} {
		l.must(errOf(l.SetVariable(ctx, prod, name, client.VariableChange{Value: value})))
	}
	mirror := client.Patch{Name: "mirror", Text: "machine:\n  registries:\n    config:\n      r.example.com:\n        auth: {username: u, password: '${login}'}\n"}
	l.must(errOf(l.AddPatch(ctx, prod, client.NewPatch{Patch: mirror})))
	operator := l.newClient(l.tokenWith("olga", bind(rights.Operator, false, rights.Everywhere)), "")
	shown, err := operator.Layer(ctx, prod)
	l.must(err)
	export, err := operator.Export(ctx, client.ExportRequest{})
	l.must(err)

	const logTo = "apiVersion: v1alpha1\nkind: KmsgLogConfig\nname: a\nurl: 'tcp://h:%s'\n"
	for _, c := range []struct {
		why, text string
		allowed   bool
	}{
		{"a variable that a secret field uses", fmt.Sprintf(logTo, "${login}"), false},
		{"a variable that is secret by its name", fmt.Sprintf(logTo, "${api_token}"), false},
		{"a copy", "[{op: copy, from: /machine/token, path: /machine/certSANs/0}]", false},
		{"a copy behind an alias", "[{op: test, path: /version, value: &add move}, {op: *add, from: /machine/token, path: /machine/certSANs/0}]", false},
		{"another variable, beside a saved patch with a secret one", fmt.Sprintf(logTo, "${port}"), true},
		{"a JSON patch that only adds", "[{op: add, path: /machine/certSANs/0, value: a.example.com}]", true},
	} {
		patch := client.Patch{Name: "new", Text: c.text}
		contents := client.LayerContents{Patches: []client.Patch{mirror, patch}, Variables: shown.Variables}
		inFile := strings.Replace(export.Fleet, "  - name: mirror\n", fmt.Sprintf("  - {name: new, patch: %q}\n  - name: mirror\n", c.text), 1)
		for way, err := range map[string]error{
			"plan":  errOf(operator.Plan(ctx, client.PlanRequest{Layers: []client.PlannedLayer{{LayerRef: prod, ConfigContents: client.ConfigContents{LayerContents: contents}}}})),
			"draft": errOf(operator.UpdateLayer(ctx, prod, client.LayerUpdate{ConfigContents: client.ConfigContents{LayerContents: contents}, LayerSave: client.LayerSave{Draft: true}})),
			"files": errOf(operator.PlanFiles(ctx, client.FleetFiles{Files: []client.File{{Name: "fleet.yaml", Text: inFile}}})),
		} {
			if refused := err != nil && strings.Contains(err.Error(), "reader with secrets"); refused == c.allowed || c.allowed && err != nil {
				t.Errorf("%s, by %s: %v", c.why, way, err)
			}
		}
	}
}

func TestAnAdministratorSeesOnlyTheAuditEntriesOfTheirClusters(t *testing.T) {
	l := newRightsLab(t)
	ctx := t.Context()
	c := l.newClient(l.tokenWith("anna", bind(rights.Reader, false, l.prod), bind(rights.Administrator, false, l.staging)), "")

	list, err := c.AuditEntries(ctx, client.AuditFilter{}, 0)
	if err != nil || len(list.Items) != 1 || list.Items[0].Cluster != "staging" {
		t.Fatalf("%+v, %v", list, err)
	}
	var export strings.Builder
	if err := c.ExportAudit(ctx, client.AuditFilter{}, &export); err != nil || strings.Count(export.String(), "\n") != 1 {
		t.Errorf("%s, %v", &export, err)
	}
	ofProd, err := l.AuditEntries(ctx, client.AuditFilter{Cluster: "prod", Action: "cluster.create"}, 0)
	l.must(err)
	_, err = c.AuditEntry(ctx, ofProd.Items[0].Seq)
	l.assertError(err, client.NotFound, http.StatusNotFound, "no entry", "")
}

func TestAMachineConfigHidesASecretVariableInAnyField(t *testing.T) {
	l := newRightsLab(t)
	ctx, prod := t.Context(), client.LayerRef{Scope: "cluster", Owner: "prod"}
	l.must(errOf(l.SetVariable(ctx, prod, "db_password", client.VariableChange{Value: "swordfish.example.com"})))
	l.must(errOf(l.AddPatch(ctx, prod, client.NewPatch{Patch: client.Patch{Name: "names", Text: "machine: {certSANs: ['${db_password}']}"}})))
	shown, err := l.MachineConfig(ctx, "cp-1", false)
	l.must(err)
	explained, err := l.ExplainMachineConfig(ctx, "cp-1")
	l.must(err)
	whole, err := l.MachineConfig(ctx, "cp-1", true)
	l.must(err)
	if strings.Contains(shown.YAML+explained.YAML, "swordfish") || !strings.Contains(whole.YAML, "swordfish") {
		t.Errorf("without secrets:\n%s\nexplained:\n%s", shown.YAML, explained.YAML)
	}
}

func TestAServerCannotGetTheAddressOfAHiddenOne(t *testing.T) {
	l := newRightsLab(t)
	ctx := t.Context()
	l.must(errOf(l.AddServer(ctx, client.NewServer{Name: "own", Address: "198.51.100.7"})))
	l.must(errOf(l.AssignServer(ctx, "own", client.AssignmentChange{Cluster: new("staging"), Role: new(client.Worker)})))
	ofStaging := l.newClient(l.tokenWith("sam", bind(rights.Administrator, true, l.staging)), "")
	_, err := ofStaging.ChangeServer(ctx, "own", client.ServerChange{Address: new("203.0.113.10")})
	l.assertError(err, client.Conflict, 409, "a server outside your clusters already has the address", "")
}
