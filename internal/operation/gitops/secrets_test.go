package gitops_test

import (
	"encoding/json"
	"strings"
	"testing"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/manage"
	"github.com/talos-manager/talos-manager/internal/store"
)

const registryPatch = `patches:
  - name: registry
    patch:
      apiVersion: v1alpha1
      kind: RegistryAuthConfig
      name: ghcr.io
      username: robot
      password: hunter2-hunter2`

func (l *filesLab) assertHidden(reason string, v any, secrets ...string) {
	l.t.Helper()
	text := string(ok(json.Marshal(v))(l.t))
	for _, secret := range secrets {
		if strings.Contains(text, secret) {
			l.t.Errorf("%s shows %s: %s", reason, secret, text)
		}
	}
}

func TestARedactedPatchKeepsItsSecret(t *testing.T) {
	t.Parallel()
	l := newFilesLab(t)
	l.assertHidden("the plan", l.apply(prodAnd(registryPatch)), "hunter2")
	exported := l.export()
	l.assertHidden("the export", exported, "hunter2")
	l.assertPlan("unchanged", files(exported))

	edited := strings.Replace(exported, "name: ghcr.io", "name: ghcr.io # ours", 1)
	l.assertPlan("with a comment", files(edited))

	edited = strings.Replace(exported, "      name: ghcr.io\n", "      name: ghcr.io\n      identityToken: ''\n", 1)
	l.assertHidden("the plan of an edit", l.apply(edited), "hunter2")
	l.assertPlan("the edit again", files(edited))
	if !strings.Contains(l.MachineConfigYAML(t, "db-1"), "hunter2-hunter2") {
		t.Error("the edit lost the secret")
	}

	l.assertRefused("a secret in a new place", files(strings.Replace(exported, "      password:", "      auth:", 1)), "the surrounding text has changed")
	l.assertHidden("the events", ok(l.Store.Events(t.Context(), store.EventFilter{}))(t), "hunter2")
}

func TestAVariableThatFilesKeepSecretStaysSecret(t *testing.T) {
	t.Parallel()
	l := newFilesLab(t)
	text := prodAnd("variables: {site: {secret: site}}\npatches: [{name: site, patch: {machine: {nodeLabels: {site: '${site}'}}}}]")
	const values = "--- {kind: Secrets, name: s, values: {site: bunker-one}}"
	l.assertHidden("the plan", l.apply(text+values), "bunker")
	l.assertHidden("the export", l.export(), "bunker")
	l.assertPlan("without the secrets", files(text))

	changed := files(text + strings.Replace(values, "one", "two", 1))
	l.assertPlan("another value", changed, "change Cluster prod: variables.site")
	l.assertHidden("the plan of another value", l.plan(changed), "bunker")
	l.assertHidden("the plan of its removal", l.plan(files(prodFile)), "bunker")
}

func TestAPlanDoesNotRevealAVariableByRemovingItsPatch(t *testing.T) {
	t.Parallel()
	l := newFilesLab(t)
	contents := fleet.Contents{Variables: map[string]string{"login": "hunter2-hunter2"}}
	must(t, l.Store.Edit(t.Context(), "test", nil, func(e *store.Edit) error {
		_, err := e.SaveLayer(t.Context(), store.LayerEdit{Scope: fleet.ScopeCluster, OwnerID: l.prod().ID, Contents: contents, Verb: store.VerbSave})
		return err
	}))
	l.apply(prodAnd(strings.Replace(registryPatch, "hunter2-hunter2", "${login}", 1)))
	l.assertHidden("the plan", l.plan(files(prodFile)), "hunter2")
}

func TestAStoredSecretGoesToNoOtherDestination(t *testing.T) {
	t.Parallel()
	l := newFilesLab(t)
	const recipient = "age1ql3z7hjy54pw3hyww5ayyfg7zqgvc7w3j2elw8zmrj2kg5sfn9aqmcac8p"
	must(t, l.Store.SetBackupPlan(t.Context(), fleet.BackupPlan{
		ClusterID: l.prod().ID, Destination: "https://s3.example.com/backups", KeyID: "AK1", Secret: "hunter2-hunter2", Recipient: recipient,
	}))
	l.assertPlan("the export", files(l.export()))
	l.assertRefused("another host", files(strings.Replace(l.export(), "s3.example.com", "s3.example.net", 1)), "secret cluster/prod/backups.secret is neither in the files")
}

func TestAPatchThatFilesKeepSecretStaysSecret(t *testing.T) {
	t.Parallel()
	l := newFilesLab(t)
	text := prodWith("role: worker", "role: worker, patches: [{name: site, secret: site, patch: '[secret]'}]") +
		"--- {kind: Secrets, name: s, values: {site: 'machine: {nodeLabels: {site: bunker-one}}'}}"
	l.assertHidden("the plan", l.apply(text), "bunker")
	l.assertHidden("the plan of its removal", l.plan(files(prodFile)), "bunker")

	l.SetServerState(t, "db-1", fleet.Ready)
	replacement := ok(manage.PlanReplacement(t.Context(), l.Layers, manage.ReplaceRequest{Old: "db-1", New: "db-2"}))(t)
	must(t, manage.AssignReplacement(t.Context(), l.Layers, "test", ok(l.Store.Server(t.Context(), "db-2"))(t).ID, replacement))
	if !strings.Contains(l.MachineConfigYAML(t, "db-2"), "bunker-one") {
		t.Error("the server that replaces it lacks the patch")
	}
	l.assertHidden("the export after a replacement", l.export(), "bunker")
}
