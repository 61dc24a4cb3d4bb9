package patches_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/manage/patches"
)

// No output about a layer contains a secret, wherever it is in the patch and whatever the patch's format.
func TestSecretsOfPatchesAreHiddenInEveryForm(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	l.RentServers(t, "worker-1")
	l.AddCluster(t, "prod", "worker-1")
	ctx := t.Context()
	layer := patches.LayerRef{Scope: fleet.ScopeCluster, Owner: "prod"}
	for _, c := range []struct {
		why       string
		text      string
		variables map[string]string
		kept      string // text that is not secret
	}{
		{"a field of a merge patch", "machine:\n  registries:\n    config:\n      r.io: {auth: {username: u, password: open-sesame}} # for ci\n", nil, "# for ci"},
		{"an operation on the field itself", `[{"op": "add", "path": "/machine/registries/config/r.io/auth/password", "value": "open-sesame"}]`, nil, "r.io"},
		{"an operation on what is around it", "- op: add\n  path: /machine/registries/config/r.io\n  value:\n    auth: {username: u, password: open-sesame}\n", nil, "username: u"},
		{"an operation on an element of a list", "- op: add\n  path: /machine/network/interfaces/-\n  value: {interface: wg0, wireguard: {privateKey: open-sesame}}\n", nil, "wg0"},
		{"an operation on an escaped path", `[{"op": "add", "path": "/cluster/extraManifestHeaders/a~1b", "value": "open-sesame"}]`, nil, "a~1b"},
		{"a draft that cannot be read", "machine:\n  registries:\n   config:\n  x: [\n  password: open-sesame\n", nil, "registries"},
		{"a variable whose name says so", "machine:\n  sysctls: {a: \"1\"}\n", map[string]string{"registry_password": "open-sesame", "zone": "fsn1"}, "fsn1"},
		{"a variable that stands in a field for secrets", "machine:\n  registries:\n    config:\n      r.io: {auth: {username: u, password: \"${opener}\"}}\n", map[string]string{"opener": "open-sesame"}, "${opener}"},
		{"a variable with other letters in its name", "machine:\n  registries:\n    config:\n      r.io: {auth: {username: u, password: ${harbor-pw.1}}}\n", map[string]string{"harbor-pw.1": "open-sesame"}, "${harbor-pw.1}"},
		{"a variable behind a name", "apiVersion: v1alpha1\nkind: ExtensionServiceConfig\nname: tailscale\nenvironment: [TS_AUTHKEY=${tailscale}]\n", map[string]string{"tailscale": "open-sesame"}, "TS_AUTHKEY=${tailscale}"},
		{"a variable in the address of a proxy", "machine: {env: {https_proxy: 'http://me:${proxy}@10.0.0.1:3128'}}\n", map[string]string{"proxy": "open-sesame"}, "me:${proxy}@"},
		{"a variable in a header", "cluster: {extraManifestHeaders: {Authorization: 'Bearer ${git}'}}\n", map[string]string{"git": "open-sesame"}, "Bearer ${git}"},
		{"a variable behind a word", "cluster:\n  extraManifestHeaders: {Authorization: 'token ${github}'}\n", map[string]string{"github": "open-sesame"}, "Authorization:"},
		{"a variable before settings of its own", "apiVersion: v1alpha1\nkind: ExtensionServiceConfig\nname: tailscale\nenvironment: ['TS_AUTHKEY=${tailscale}?ephemeral=false']\n", map[string]string{"tailscale": "open-sesame"}, "TS_AUTHKEY="},
		{"a variable that is a part of a password", "machine:\n  registries:\n    config:\n      r.io: {auth: {username: u, password: 'team-${pw}'}}\n", map[string]string{"pw": "open-sesame"}, "username: u"},
		{"such a variable of an operation", `[{"op": "add", "path": "/machine/registries/config/r.io/auth/password", "value": "${opener}"}]`, map[string]string{"opener": "open-sesame"}, "${opener}"},
	} {
		ok(l.SetLayer(ctx, "test", layer, fleet.Contents{Patches: []fleet.Patch{{Name: "p", Text: c.text}}, Variables: c.variables}, patches.SaveOptions{Draft: strings.Contains(c.why, "draft") || strings.Contains(c.why, "operation"), Reason: "not open-sesame"}))(t)
		contents, draft, err := l.Layer(ctx, layer)
		must(t, err)
		redacted := contents.Contents
		if contents.Draft != "" {
			redacted = draft
		}
		whole := redacted.Clone()
		hid := ok(l.RedactContents(ctx, &redacted))(t)
		text := fmt.Sprint(redacted)
		if !hid[0] || strings.Contains(text, "sesame") || !strings.Contains(text, c.kept) || strings.Count(redacted.Patches[0].Text, "\n") != strings.Count(whole.Patches[0].Text, "\n") {
			t.Errorf("%s: shown as %s", c.why, text)
		}
		// A patch that comes back as displayed keeps its secrets; an edited one is rejected.
		back := redacted.Clone()
		back.Patches = append(back.Patches, fleet.Patch{Name: "another", Text: sysctl("vm.z", "1")})
		saved := ok(l.SetLayer(ctx, "test", layer, back, patches.SaveOptions{Draft: true, Base: contents.Draft}))(t)
		_, draft, _ = l.Layer(ctx, layer)
		if draft.PatchText("p") != c.text || draft.PatchIndex("another") != 1 || fmt.Sprint(draft.Variables) != fmt.Sprint(whole.Variables) {
			t.Errorf("%s: handed back it is %+v", c.why, draft)
		}
		if strings.Contains(redacted.Patches[0].Text, "[secret]") {
			back.Patches[0].Text += "\n# mine\n"
			_, err = l.SetLayer(ctx, "test", layer, back, patches.SaveOptions{Draft: true, Base: saved.Draft})
			refused(t, c.why+", changed as shown", err, fleet.Invalid, "was redacted", "actual secret")
		}
		contents.Draft = saved.Draft
		d := ok(l.DiffRevisions(ctx, layer, oldestRevision(t, l, layer), patches.RevisionCurrent))(t)
		b := ok(l.Blame(ctx, layer))(t)
		p, err := l.Plan(ctx, patches.Change{Layers: []patches.LayerChange{{LayerRef: layer}}}, patches.PlanOptions{})
		must(t, err)
		revisions := ok(l.Revisions(ctx, layer))(t)
		if said := fmt.Sprint(d, b, describeGroups(p), revisions, l.LastEvent(t, "cluster.patches."+revisions[0].Verb)); strings.Contains(said, "sesame") {
			t.Errorf("%s: said %s", c.why, said)
		}
		if contents.Draft != "" {
			ok(l.Discard(ctx, "test", layer, patches.SaveOptions{}))(t)
		}
	}

	// Contents without secrets are shown unchanged.
	plain := fleet.Contents{Patches: []fleet.Patch{{Name: "p", Text: "machine: {sysctls: {a: '${zone}'}}\n\n# end"}}, Variables: map[string]string{"zone": "fsn1"}}
	redacted := plain.Clone()
	if hid := ok(l.RedactContents(ctx, &redacted))(t); hid[0] || fmt.Sprint(redacted) != fmt.Sprint(plain) {
		t.Errorf("shown as %+v", redacted)
	}
}

func oldestRevision(t *testing.T, l *lab, layer patches.LayerRef) string {
	t.Helper()
	all := ok(l.Revisions(t.Context(), layer))(t)
	return all[len(all)-1].Revision
}

// The server page submits its whole form, including the redacted patch.
func TestAnAssignmentKeepsTheSecretsOfAPatchAsShown(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	l.RentServers(t, "worker-1")
	l.AddCluster(t, "prod", "worker-1")
	ctx := t.Context()
	const own = "apiVersion: v1alpha1\nkind: RegistryAuthConfig\nname: r.io\nusername: u\npassword: open-sesame # mine\n"
	ok(l.Assign(ctx, "test", "worker-1", client.AssignmentChange{Patch: ptr(own)}))(t)
	layer, _, err := l.Layer(ctx, onServer("worker-1"))
	must(t, err)
	redacted := layer.Clone()
	ok(l.RedactContents(ctx, &redacted))(t)
	text := redacted.PatchText(fleet.PatchOwn)
	ok(l.Assign(ctx, "test", "worker-1", client.AssignmentChange{Patch: &text, Hostname: ptr("db-1")}))(t)
	if layer, _, _ = l.Layer(ctx, onServer("worker-1")); layer.PatchText(fleet.PatchOwn) != own || !strings.Contains(text, "[secret] # mine") {
		t.Errorf("shown as %q, kept as %q", text, layer.PatchText(fleet.PatchOwn))
	}
	text = strings.Replace(text, "username: u", "username: v", 1)
	_, err = l.Assign(ctx, "test", "worker-1", client.AssignmentChange{Patch: &text})
	refused(t, "changed as shown", err, fleet.Invalid, "was redacted", "actual secret")
}
