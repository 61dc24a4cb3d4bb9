package gitops_test

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strings"
	"testing"

	"filippo.io/age"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/verb"
	"github.com/talos-manager/talos-manager/internal/manage"
	"github.com/talos-manager/talos-manager/internal/manage/patches"
	"github.com/talos-manager/talos-manager/internal/store"
)

func TestFilesAsPeopleTypeThemGiveAnEmptyPlan(t *testing.T) {
	t.Parallel()
	l := newFilesLab(t)
	l.start()
	config, rest, _ := strings.Cut(prodFile, "---\n")
	for reason, text := range map[string]string{
		"the same":                    prodFile,
		"the export":                  l.export(),
		"documents in another order":  rest + "---\n" + config,
		"CRLF":                        prodWith("\n", "\r\n"),
		"other quotes":                prodWith(`"262144"`, `'262144'`, "name: prod", `name: "prod"`),
		"a comment in a patch":        prodWith("machine:", "machine: # for the database"),
		"keys of a patch, reordered":  prodWith(`vm.max_map_count: "262144", fs.file-max: "9000"`, `fs.file-max: "9000", vm.max_map_count: "262144"`),
		"minor versions":              prodWith("v1.13.4", "1.13", "v1.35.2", "v1.35"),
		"versions without v":          prodWith("v1.13.4", "1.13.4"),
		"no versions":                 prodWith("talosVersion: v1.13.4\n", "", "kubernetesVersion: v1.35.2\n", ""),
		"defaults spelled out":        prodAnd("diskPolicy: clean-only\nconfigForm: v1.13\ngates: {}"),
		"a hostname that is the name": prodWith("role: worker", "role: worker, hostname: db-1"),
		"a server with its account":   prodWith("name: db-1", "name: robot/db-1"),
		"a slash after the endpoint":  prodWith(":6443", ":6443/"),
	} {
		l.assertPlan(reason, files(text))
	}
}

func TestAMinorVersionIsTakenAsTyped(t *testing.T) {
	t.Parallel()
	l := newFilesLab(t)
	l.apply(prodFile + "--- {kind: Cluster, name: old, endpoint: 'https://old.example.com:6443', talosVersion: 1.10, kubernetesVersion: 1.30}")
	c := ok(l.Store.Cluster(t.Context(), "old"))(t)
	if !strings.HasPrefix(c.TalosVersion, "v1.10.") || c.KubernetesVersion != "v1.30.5" {
		t.Errorf("got Talos %s and Kubernetes %s", c.TalosVersion, c.KubernetesVersion)
	}
}

func TestFilesAndAPolicyDoNotUndoEachOther(t *testing.T) {
	t.Parallel()
	l := newFilesLab(t)
	l.start()
	withPolicy := prodAnd(`policy: {channel: patch, windows: ["Sat 02:00-06:00"], soak: 72h, canary: db-1}`)
	l.apply(withPolicy)

	upgraded := l.prod()
	upgraded.TalosVersion = "v1.13.5"
	must(t, l.Store.PatchCluster(t.Context(), l.prod(), upgraded))
	policy := ok(l.Store.Policy(t.Context(), upgraded.ID))(t)

	l.assertPlan("the policy went on", files(withPolicy))
	l.apply(strings.Replace(withPolicy, "72h", "3d", 1))
	if again := ok(l.Store.Policy(t.Context(), upgraded.ID))(t); again.Revision != policy.Revision {
		t.Error("an equal policy was set again, which forgets what had stopped it")
	}
	l.assertPlan("a later version counts", files(strings.Replace(withPolicy, "v1.13.4", "v1.13.6", 1)), "change Cluster prod: talosVersion")
	l.assertRefused("without a policy, the file is out of date", files(prodFile), "f.yaml:12 refused", "set talosVersion: v1.13.5")
}

func TestMistakesAreRefusedAtTheirLine(t *testing.T) {
	t.Parallel()
	l := newFilesLab(t)
	l.Sim.AddCloud(token, "db-2")
	cloud := fmt.Sprintf("--- {kind: Account, name: cloud, provider: hetzner_cloud, token: %q}\n", token)
	for _, c := range []struct {
		reason, text string
		want         []string
	}{
		{"a misspelled config", prodWith("config: base", "config: bsae"), []string{`f.yaml:14 invalid: no config "bsae" (did you mean base?)`}},
		{"a misspelled server", prodWith("name: db-1", "name: bd-1"), []string{"f.yaml:17 invalid", "did you mean db-1?"}},
		{"a mistake in a patch", prodWith("sysctls: {", "sysclts: {"), []string{"f.yaml:7 invalid", "cp-1, db-1 would break", "sysclts"}},
		{"a server in two accounts", prodFile + cloud + "--- {kind: Server, name: db-2}", []string{"f.yaml:19 invalid", "cloud/db-2, robot/db-2"}},
		{"one server by two names", prodFile + "--- {kind: Server, name: robot/db-1}", []string{"f.yaml:18 invalid", "f.yaml:17"}},
		{"an address that is taken", prodWith("10.0.0.3", "10.0.0.2"), []string{"f.yaml:17 conflict", "is already used by server cp-1"}},
		{"an address outside the network", prodWith("10.0.0.3", "10.1.0.3"), []string{"f.yaml:17 invalid", "not in the private network"}},
		{"a network without an address", prodWith("10.0.0.0/16", "10.0.0.2/32"), []string{"f.yaml:15 invalid", "10.0.0.3"}},
		{"versions that do not fit", prodWith("v1.35.2", "v1.20.0"), []string{"f.yaml:13 invalid"}},
		{"an endpoint without a port", prodFile + fmt.Sprintf("--- {kind: Cluster, name: new, endpoint: 'https://new.example.com', secrets: %q}", ok(secrets())(t)), []string{"f.yaml:18 invalid", "HOST:6443"}},
		{"a wrong window", prodAnd("policy: {channel: patch, windows: [sometimes]}"), []string{"f.yaml:16 invalid", "sometimes"}},
		{"an unknown extension", prodAnd("schematic: s") + "--- {kind: Schematic, name: s, customization: {systemExtensions: {officialExtensions: [siderolabs/nope]}}}", []string{"f.yaml:19 invalid", "nope"}},
		{"a role without a cluster", prodWith("db-1, cluster: prod", "db-1"), []string{"f.yaml:17 invalid", "but no cluster"}},
		{"a token that does not work", prodFile + strings.Replace(cloud, token[:4], "zzzz", 1), []string{"f.yaml:18 ", "account cloud"}},
		{"a secret that nobody has", prodFile + "--- {kind: Notifier, name: ops, via: slack, address: {secret: ops}}", []string{"f.yaml:18 invalid: secret ops is neither in the files"}},
		{"an account's bad name", "{kind: Account, name: A B, provider: hetzner_cloud, token: {secret: x}}", []string{`"A B"`}},
		{"a channel's bad name", "{kind: Notifier, name: A B, via: slack, address: {secret: x}}", []string{`"A B"`}},
		{"rules in a circle", prodFile + "--- {kind: Rule, name: a, match: db, labels: {x: a}, after: [b]}\n--- {kind: Rule, name: b, match: db, labels: {x: b}, after: [a]}", []string{"f.yaml:18 invalid", "cycle of rules"}},
		{"a renamed cluster", prodWith("name: prod", "name: production", "cluster: prod", "cluster: production"), []string{"f.yaml:10 refused", "clusters cannot be renamed"}},
	} {
		l.assertRefused(c.reason, files(c.text), c.want...)
	}
}

func TestFilesDoNotHarmARunningCluster(t *testing.T) {
	t.Parallel()
	l := newFilesLab(t)
	l.start()
	config, _, _ := strings.Cut(prodFile, "---\n")
	otherSecrets := fmt.Sprintf("secrets: %q", ok(secrets())(t))

	l.assertRefused("a node without its cluster", files(prodWith("db-1, cluster: prod", "db-1")), "f.yaml:17 refused", "server leave db-1")
	l.assertRefused("another role", files(prodWith("role: worker", "role: controlplane")), "f.yaml:17 refused", "role cannot change")
	l.assertRefused("a misspelled role", files(prodWith("role: worker", "role: master")), `unknown role "master"`)
	l.assertRefused("only secrets, with prune", pruning("{kind: Secrets, name: s, values: {a: b}}"), "only secrets")
	l.assertPlan("a rule for the disk, which the install has used", files(prodWith("role: worker", "role: worker, installDisk: 'rule:smallest'")))
	l.assertRefused("another endpoint", files(prodWith("k8s.example", "api.example")), "f.yaml:11 refused", "cluster endpoint prod")
	l.assertRefused("other secrets", files(prodAnd(otherSecrets)), "f.yaml:16 refused", "its nodes use different secrets")
	l.assertRefused("an older minor version", files(prodWith("v1.13.4", "v1.12.4")), "f.yaml:12 invalid", "never downgraded")

	p := l.plan(pruning(config))
	if got := summarize(p); !strings.Contains(got, "refused: Cluster prod was in f.yaml and cannot be pruned: it is already running") || len(p.Changes) > 0 {
		t.Errorf("a cluster in no file, with prune:\n%s", got)
	}
	if listed := fmt.Sprint(p.NotInFiles); !strings.Contains(listed, "{Cluster prod  true}") {
		t.Errorf("it is not listed: %s", listed)
	}

	p = l.plan(files(prodWith("9000", "9001")))
	if g := p.MachineConfigs.Groups; len(g) != 2 || !g[0].Servers[0].IsNode || g[0].Prediction == nil {
		t.Errorf("the plan does not say what the nodes would do: %+v", g)
	}
}

func TestAFileDoesNotChangeTheTargetOfARunningUpgrade(t *testing.T) {
	t.Parallel()
	l := newFilesLab(t)
	l.start()
	l.apply(prodWith("v1.13.4", "v1.13.6"))
	o := fleet.Operation{ID: fleet.NewID(), Kind: verb.UpgradeCluster.Kind, ClusterID: l.prod().ID, Actor: "test", State: fleet.Pending, CreatedAt: l.Now()}
	must(t, l.Store.CreateOperation(t.Context(), o, nil))
	l.assertRefused("the version from before", files(prodFile), "f.yaml:12 conflict: cluster prod is being upgraded to v1.13.6")
}

// A manager that is restored from files knows no hardware, and gets what was once saved without the usual checks.
func TestWhatCannotBeCheckedYetIsAccepted(t *testing.T) {
	t.Parallel()
	l := newFilesLab(t)
	for reason, text := range map[string]string{
		"variables from facts": prodAnd("patches: [{name: mac, patch: {machine: {nodeAnnotations: {mac: '${mac}', id: '${uuid}'}}}}]"),
		"a broken draft":       prodFile + "--- {kind: Server, name: db-2, cluster: prod, draft: true, patches: [{name: own, patch: {machine: {nope: 1}}}]}",
		"an unused config":     prodFile + "--- {kind: Config, name: old, patches: [{name: all, patch: {machine: {nope: 1}}}]}",
	} {
		p := l.plan(files(text))
		if len(p.Refusals) > 0 || reason == "an unused config" && !strings.Contains(fmt.Sprint(p.MachineConfigs.Warnings), "nope") {
			t.Errorf("%s: %s, warnings %v", reason, summarize(p), p.MachineConfigs.Warnings)
		}
	}
}

func TestAClusterThatRunsGetsNoNewSecrets(t *testing.T) {
	t.Parallel()
	l := newFilesLab(t)
	l.start()
	other := &filesLab{Lab: newLab(t), t: t}
	other.RentServers(t, "cp-1", "db-1")
	other.assertRefused("an export without its secrets", files(l.export()), "refused: the secrets of cluster prod are not in the files", "lock its nodes out")

	other.Hooks = runningNode{other.Hooks, "db-1"}
	other.assertRefused("a file that does not mention secrets", files(prodFile), "f.yaml:9 refused", "server db-1 is a running node")

	withSecrets := prodAnd(fmt.Sprintf("secrets: %q", l.prod().Secrets))
	if p := other.plan(files(strings.Replace(withSecrets, ":6443", "", 1))); len(p.Refusals) > 0 {
		t.Errorf("a cluster that runs behind a load balancer on port 443: %s", summarize(p))
	}
	other.apply(withSecrets)
	if got := summarize(other.plan(pruning("{kind: Config, name: base}"))); !strings.Contains(got, "cannot be pruned: server db-1 is a running node") {
		t.Errorf("a cluster that is not taken over yet, with prune:\n%s", got)
	}
}

func TestAPlanIsStaleAfterSomebodySavedAPatch(t *testing.T) {
	t.Parallel()
	l := newFilesLab(t)
	r := files(prodWith("9000", "9001"))
	r.Fingerprint = l.plan(r).Fingerprint
	ok(l.AddPatch(t.Context(), "other", clusterLayer("prod"), fleet.Patch{Name: "late", Text: sysctlPatch("a.b", "1")}, -1, patches.SaveOptions{}))(t)

	if _, err := l.Files.Apply(t.Context(), "test", r); !errors.Is(err, store.ErrStale) || strings.Contains(l.export(), "9001") {
		t.Fatalf("got %v, or the files were applied", err)
	}
	r.Fingerprint = l.plan(r).Fingerprint
	if ok(l.Files.Apply(t.Context(), "test", r))(t); !strings.Contains(l.export(), "9001") {
		t.Error("the new plan was not applied")
	}
}

func TestOnlyWhatFilesHadIsRemoved(t *testing.T) {
	t.Parallel()
	l, ctx := newFilesLab(t), t.Context()
	l.apply(prodAnd("gates: {nodes: {}}\nvariables: {zone: eu}\npatches: [{name: first, patch: {machine: {sysctls: {a.b: '1'}}}}]") + `
--- {kind: Schematic, name: plain}
--- {kind: Config, name: test}
--- {kind: Cluster, name: test, endpoint: "https://test.example.com:6443", config: test, schematic: plain}
--- {kind: Rule, name: test, cluster: test, match: db, labels: {a: b}}
--- {kind: Server, name: db-2, cluster: test, variables: {a: b}}
--- {kind: Server, name: vm, address: 198.51.100.7, cluster: test}
--- {kind: Notifier, name: ops, via: slack, address: "https://chat.example.com/hooks/1"}`)

	ok(l.AddPatch(ctx, "other", clusterLayer("prod"), fleet.Patch{Name: "clicked", Text: sysctlPatch("c.d", "1")}, -1, patches.SaveOptions{}))(t)
	ok(l.SetGate(ctx, "other", "prod", fleet.Gate{Name: "etcd"}))(t)
	ok(l.SetPolicy(ctx, "other", "prod", client.Policy{Channel: "pinned", Windows: []string{"daily 01:00-02:00"}}))(t)
	ok(l.SaveConfig(ctx, "other", fleet.Config{Name: "clicked"}))(t)

	parts := "change Cluster prod: variables.zone patches.first gates.nodes"
	l.assertPlan("without prune, only parts go", files(prodFile), parts)
	l.assertPlan("with prune", pruning(prodFile),
		"remove Account manual", "remove Schematic plain", "remove Config test", parts, "remove Cluster test", "remove Rule test",
		"remove Server db-2", "remove Server vm", "remove Notifier ops")
	l.assertRefused("a config in use", pruning(prodFile[strings.Index(prodFile, "---"):]), "Config base was in f.yaml and cannot be pruned: it is used by cluster prod")

	ok(l.Files.Apply(ctx, "test", pruning(prodFile)))(t)
	p := l.plan(pruning(prodFile))
	const want = "[{Account robot  false} {Config clicked  false} {Cluster prod policy false} {Cluster prod patches.clicked false} {Cluster prod gates.etcd false}]"
	if got := fmt.Sprint(p.NotInFiles); got != want || len(p.Changes) > 0 {
		t.Errorf("what stays is %s, and the plan is %q", got, summarize(p))
	}
	if s := ok(l.Store.Server(ctx, "db-2"))(t); s.Assignment.Assigned() || !ok(l.Store.Layer(ctx, fleet.ScopeServer, s.ID))(t).Empty() {
		t.Error("the pruned server keeps its cluster or its variables")
	}
}

func TestOneApplyMakesChangesThatDependOnEachOther(t *testing.T) {
	t.Parallel()
	l := newFilesLab(t)
	id := ok(l.Store.Config(t.Context(), "base"))(t).ID
	text := prodWith("name: base", "name: common\nwas: base", "config: base", "config: common", "10.0.0.2", "10.0.0.3", "10.0.0.3", "10.0.0.2")
	l.assertPlan("a rename and a swap", files(text), "change Config common: name", "change Server cp-1: privateIP", "change Server db-1: privateIP")

	l.apply(text)
	l.assertPlan("again", files(text))
	if c := ok(l.Store.Config(t.Context(), "common"))(t); c.ID != id {
		t.Error("the renamed config is another record, without the history")
	}
}

func TestLaterRulesWinWhateverTheOrderOfDocuments(t *testing.T) {
	t.Parallel()
	l := newFilesLab(t)
	const rules = "--- {kind: Rule, name: b, match: db, labels: {tier: b}}\n--- {kind: Rule, name: a, match: db, labels: {tier: a}}"
	for want, text := range map[string]string{"b": strings.Replace(rules, "b}}", "b}, after: [a]}", 1), "a": strings.Replace(rules, "a}}", "a}, after: [b]}", 1)} {
		l.apply(prodFile + text)
		l.assertPlan("again", files(prodFile+text))
		s := ok(l.Store.Server(t.Context(), "db-1"))(t)
		if labels, _ := fleet.LabelsAndTaintsFor(&s, nil, ok(l.Store.Rules(t.Context(), ""))(t)); labels["tier"] != want {
			t.Errorf("rule %s wins, want %s", labels["tier"], want)
		}
	}
}

func TestAPlanNamesTheServersOfRules(t *testing.T) {
	t.Parallel()
	l := newFilesLab(t)
	const db = "--- {kind: Rule, name: db, match: db, taints: ['db:NoExecute'], off: true}\n"
	const fast = "--- {kind: Rule, name: fast, match: 'role=controlplane,disk=nvme', labels: {fast: 'yes'}}\n"
	want := func(r client.FleetFiles, rules, warnings string) {
		t.Helper()
		plan, got := l.plan(r), ""
		for _, w := range plan.Warnings {
			if strings.HasPrefix(w.Message, "rule ") {
				got += w.Message
			}
		}
		if fmt.Sprint(plan.Rules) != rules || got != warnings {
			t.Errorf("got %v and %q, want %s and %q", plan.Rules, got, rules, warnings)
		}
	}

	want(files(prodFile+db+fast), "[{db true [db-1] false} {fast false [cp-1] true}]", "") // the same files assign the servers
	l.apply(prodFile + db + fast)
	l.start()
	want(files(prodFile+db+fast), "[]", "")
	want(files(prodFile+strings.Replace(db, "match: db", "match: '1'", 1)), "[{db true [cp-1 db-1] false}]", "")
	want(files(prodFile+strings.Replace(db, ", off: true", "", 1)), "[{db false [db-1] false}]",
		"rule db changes labels and taints immediately on db-1; a NoExecute taint evicts the pods that do not tolerate it from db-1")
	prune := files(prodFile)
	prune.Prune = true
	want(prune, "[]", "rule fast changes labels and taints immediately on cp-1, where their labels match")
}

func TestOnlyAnApplyThatCanSucceedReachesOut(t *testing.T) {
	t.Parallel()
	l := newFilesLab(t)
	folder := t.TempDir() + "/backups"
	text := prodAnd(fmt.Sprintf("backups: {to: %q, recipient: %s, every: 6h}", folder, ok(age.GenerateX25519Identity())(t).Recipient())) +
		"--- {kind: Notifier, name: ops, via: slack, address: 'https://chat.example.com/hooks/1'}"

	l.assertRefused("a conflict that only the database knows", files(strings.Replace(text, "10.0.0.3", "10.0.0.2", 1)), "conflict")
	l.plan(files(text))
	if _, err := os.Stat(folder); err == nil || l.messages > 0 {
		t.Errorf("a plan or a refused apply made the folder, or sent %d messages", l.messages)
	}

	l.apply(text)
	l.apply(strings.Replace(text, "via: slack", "via: slack, urgentOnly: true", 1))
	if _, err := os.Stat(folder); err != nil || l.messages != 1 {
		t.Errorf("got %v and %d messages, want the folder and one", err, l.messages)
	}

	l.OnTestMessage(func(context.Context, fleet.Notifier) error { return fleet.Errorf(fleet.Unavailable, "no answer") })
	_, err := l.Files.Apply(t.Context(), "test", files(strings.NewReplacer("hooks/1", "hooks/2", "9000", "9001").Replace(text)))
	if fmt.Sprint(err) != "f.yaml:19: no answer" || strings.Contains(l.export(), "9001") {
		t.Errorf("got %v, or the rest was saved", err)
	}
}

// runningNode makes one server answer as a node.
type runningNode struct {
	manage.Hooks
	name string
}

func (h runningNode) RunsConfiguredTalos(_ context.Context, s fleet.Server) fleet.ProbeResult {
	if s.Name == h.name {
		return fleet.ProbeYes
	}
	return fleet.ProbeNo
}
