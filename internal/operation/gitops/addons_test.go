package gitops_test

import (
	"encoding/json"
	"strings"
	"testing"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/rights"
	"github.com/talos-manager/talos-manager/internal/manage/managetest"
)

func (l *filesLab) addons() []fleet.Addon { return ok(l.Store.Addons(l.t.Context(), l.prod().ID))(l.t) }

func TestAddonValuesRoundTripWithoutBeingShown(t *testing.T) {
	t.Parallel()
	l := newFilesLab(t)
	with := func(fields string) string { return prodAnd("addons: [{name: metrics-server, " + fields + "}]") }
	plan := ok(json.Marshal(l.apply(with("values: {login: hunter22, debug: yes}")).FleetPlan))(t)
	if shown := string(plan) + l.export(); strings.Contains(shown, "hunter22") {
		t.Errorf("the values are shown: %s", shown)
	}

	const changed = "change Cluster prod: addons.metrics-server.values"
	l.assertPlan("the export", files(l.export()))
	l.assertPlan("another spelling", files(with("version: v3.13.1, values: {debug: true, login: 'hunter22'}")))
	l.assertPlan("another type", files(with("values: {login: hunter22, debug: 'yes'}")), changed)
	l.assertRefused("bad values", files(with("values: {replicas: many}")), "f.yaml:16", "integer")
	l.assertRefused("two sources", files(with("values: {a: b}, valuesSecret: c")), "both")
	l.assertRefused("consent in a file", files(with("shareToken: true")), "unknown field")
}

func TestOnlyPruningRemovesAnAddonAndOnlyIfFilesHadIt(t *testing.T) {
	t.Parallel()
	l := newFilesLab(t)
	_, _, err := l.ChangeAddon(t.Context(), "ada", "prod", "metrics-server", client.AddonChange{Action: client.AddonInstall})
	must(t, err)
	l.assertPlan("no file had it", pruning(prodFile))

	l.apply(prodAnd("addons: [{name: metrics-server}]"))
	l.apply(prodFile)
	l.assertPlan("a file had it", pruning(prodFile), "change Cluster prod: addons.metrics-server")
	ok(l.Files.Apply(t.Context(), "ada", pruning(prodFile)))(t)
	if left := l.addons(); len(left) > 0 {
		t.Errorf("%s is still %s", left[0].Name, left[0].State)
	}
}

func TestFilesShareTheTokenOfANewAccountOnlyWithConsent(t *testing.T) {
	t.Parallel()
	l := newFilesLab(t)
	r := files(prodAnd("addons: [{name: hccm}, {name: hcloud-csi}]") +
		"--- {kind: Account, name: cloud, provider: hetzner_cloud, token: " + managetest.Token + "}")
	r.Fingerprint = l.plan(r).Fingerprint
	if _, err := l.Files.Apply(t.Context(), "ada", r); fleet.KindOf(err) != fleet.Refused || len(l.addons()) > 0 {
		t.Fatalf("without consent: %v", err)
	}
	r.ShareToken = true
	ok(l.Files.Apply(t.Context(), "ada", r))(t)
	if all := l.addons(); len(all) != 2 || all[0].Token != managetest.Token {
		t.Errorf("saved %+v", all)
	}
}

func TestFilesChangeAddonsOnlyWithPermissionToReadSecrets(t *testing.T) {
	t.Parallel()
	l := newFilesLab(t)
	ctx := rights.WithCaller(t.Context(), &rights.Caller{
		Person: "ben", Rights: rights.Set{{Level: rights.Level{Role: rights.Administrator}}},
	})
	r := files(prodAnd("addons: [{name: metrics-server}]"))
	if plan := ok(l.Files.Plan(ctx, r))(t); len(plan.Changes) != 1 || len(plan.Addons) > 0 {
		t.Errorf("plan: %+v", plan.FleetPlan)
	}
	if _, err := l.Files.Apply(ctx, "ben", r); fleet.KindOf(err) != fleet.Forbidden {
		t.Errorf("apply: %v", err)
	}
	ok(l.Files.Apply(t.Context(), "ada", r))(t)
	ok(l.Files.Apply(ctx, "ben", r))(t)
}
