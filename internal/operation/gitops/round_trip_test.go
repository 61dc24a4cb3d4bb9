package gitops_test

import (
	"cmp"
	"flag"
	"fmt"
	"net/http/httptest"
	"os"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"testing"

	"filippo.io/age"
	gocmp "github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"
	"pgregory.net/rapid"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/machineconfig/sops"
	"github.com/talos-manager/talos-manager/internal/manage/managetest"
	"github.com/talos-manager/talos-manager/internal/simulator/bucket"
	"github.com/talos-manager/talos-manager/internal/store"
	"github.com/talos-manager/talos-manager/internal/store/storetest"
)

// recordFields splits each record's fields into settings, which files hold, and state.
var recordFields = map[reflect.Type]struct{ settings, state string }{
	reflect.TypeFor[fleet.Account]():   {"Name Provider Token User Password", "ID Address CreatedAt CheckedAt Problem SyncedAt ProblemKind ProblemSince"},
	reflect.TypeFor[fleet.Schematic](): {"Name YAML", "ID CreatedAt"},
	reflect.TypeFor[fleet.Config]():    {"Name Contents", "ID Revision Draft DraftBase CreatedAt UpdatedAt"},
	reflect.TypeFor[fleet.Contents]():  {"Patches Variables InstallImage KubernetesVersion KubeSpan", ""},
	reflect.TypeFor[fleet.Patch]():     {"Name Text Role Architecture Provider Off", ""},
	reflect.TypeFor[fleet.Cluster](): {
		"Name Endpoint Issuer TalosVersion KubernetesVersion WantedTalos WantedKubernetes ConfigForm ConfigID SchematicID VSwitchID PrivateNetwork PrivateMTU LoadBalancer CloudNetwork DiskPolicy Secrets",
		"ID KubernetesUpgrade AcceptedSecrets FormerCAs CreatedAt BootstrapServerID BootstrappedAt Health Cloud Balancer",
	},
	reflect.TypeFor[fleet.Assignment]():       {"ClusterID Role ConfigID Hostname PrivateIP InstallDisk DiskPolicy EphemeralDisk SchematicID Draft", ""},
	reflect.TypeFor[fleet.Policy]():           {"Channel Windows TimeZone Freeze Apply Approve Nodes Canary CanaryCluster Soak", "ClusterID Revision Progress"},
	reflect.TypeFor[fleet.Firewall]():         {"Settings", "ClusterID Network Ingress"},
	reflect.TypeFor[fleet.FirewallSettings](): {"On Kubernetes Talos Ports Manager CNI TalosOnly", ""},
	reflect.TypeFor[fleet.Gate]():             {"Name Check Kind Namespace Object Selector Expression URL Status StableFor Timeout", "ClusterID CreatedAt"},
	reflect.TypeFor[fleet.BackupPlan]():       {"Destination Region KeyID Secret Recipient Interval Keep KeepFor", "ClusterID KeyMadeAt KeySavedAt"},
	reflect.TypeFor[fleet.Notifier]():         {"Name Kind Address QuietHours TimeZone UrgentOnly", "ID CreatedAt Problem ProblemAt"},
	reflect.TypeFor[fleet.WorkerGroup]():      {"Name ClusterID AccountID GroupSpec NodeSettings", "ID CreatedAt Revision GroupProgress Roll"},
	reflect.TypeFor[fleet.NodeSettings]():     {"ConfigID SchematicID Labels Taints", ""},
	reflect.TypeFor[fleet.GroupSpec]():        {"Type Locations Count ReplaceAfter", "Agreed"},
	reflect.TypeFor[fleet.Rule]():             {"Name ClusterID Match Labels Taints Off", "ID CreatedAt"},
}

func TestEveryFieldOfARecordIsInFilesOrIsState(t *testing.T) {
	t.Parallel()
	for record, known := range recordFields {
		for f := range record.Fields() {
			if !slices.Contains(strings.Fields(known.settings+" "+known.state), f.Name) {
				t.Errorf("%s.%s is new: export and apply it, let fleetBuilder set it, and list it in recordFields; or list it there as state", record, f.Name)
			}
		}
	}
}

// For more fleets than the few of a normal run: go test ./internal/manage -run TestAnyFleet -rapid.checks 500
func TestAnyFleetSurvivesExportAndApply(t *testing.T) {
	if !slices.ContainsFunc(os.Args, func(arg string) bool { return strings.Contains(arg, "rapid.checks") }) {
		must(t, flag.Set("rapid.checks", "10"))
	}
	t.Parallel()
	storage := httptest.NewServer(ok(bucket.New())(t))
	defer storage.Close()
	key, folder := ok(age.GenerateX25519Identity())(t), t.TempDir()

	rapid.Check(t, func(rt *rapid.T) {
		scope := caseScope{t, rt}
		lab := managetest.New(scope)
		builder := func(l *managetest.Lab) *fleetBuilder {
			l.OnTestMessage(sendNothing)
			return &fleetBuilder{T: rt, Lab: l, bucket: storage.URL + "/" + bucket.Name + "/prod", folder: folder}
		}
		first, second, restored := builder(lab), builder(lab.Another(scope, storetest.SQLite(scope))), builder(lab.Another(scope, storetest.SQLite(scope)))
		first.rent()

		first.build()
		plain, files := first.exportPlain(), first.exportSealed(key)
		first.assertNoSecrets(plain[0].Text + files[0].Text)
		first.assertEmptyPlan("the export without secrets", plain)
		first.assertEmptyPlan("the export", files[:1])
		first.assertEmptyPlan("the export with its secrets", files)

		restored.must(restored.Files.Apply(rt.Context(), "ada", client.FleetFiles{Files: files, GroupConsent: anySum}))
		restored.assertEmptyPlan("the applied files", files)
		restored.assertEqual("the export", files, restored.exportSealed(key))
		first.dropClusterState()
		restored.assertEqual("the records", first.records(), restored.records())

		second.build()
		files = second.exportSealed(key)
		restored.dropKeptFields(strings.Contains(files[0].Text, "channel:"))
		_, err := restored.Files.Apply(rt.Context(), "ada", client.FleetFiles{Files: files, Prune: true, GroupConsent: anySum})
		if err != nil && rightRefusal.MatchString(err.Error()) {
			return
		}
		restored.must(nil, err)
		restored.assertEqual("the export after a prune", files, restored.exportSealed(key))
	})
}

// rightRefusal matches what one fleet's files rightly get on top of another: they seem to rename a cluster, or the other fleet has
// one more account with a server of the same name.
var rightRefusal = regexp.MustCompile(`clusters cannot be renamed|matches more than one server|server \S+ is at \S+, not at`)

// dropKeptFields resets what a cluster keeps against its file: an issuer and a form that the file leaves out, and a newer Talos if a
// policy upgrades it.
func (b *fleetBuilder) dropKeptFields(hasPolicy bool) {
	b.changeClusters(func(c *fleet.Cluster) {
		if c.Issuer, c.ConfigForm = "", ""; hasPolicy {
			c.TalosVersion = "v1.13.0"
		}
	})
}

func (b *fleetBuilder) changeClusters(change func(*fleet.Cluster)) {
	clusters, err := b.Store.Clusters(b.Context())
	b.must(nil, err)
	for _, c := range clusters {
		change(&c)
		b.must(nil, b.Store.Edit(b.Context(), "change a cluster", nil, func(e *store.Edit) error { return e.UpdateCluster(b.Context(), c) }))
	}
}

// caseScope frees resources after each of rapid's cases, not only after the whole test.
type caseScope struct {
	testing.TB
	rt *rapid.T
}

func (s caseScope) Cleanup(f func()) { s.rt.Cleanup(f) }

func (s caseScope) TempDir() string {
	dir := s.TB.TempDir()
	s.Cleanup(func() { os.RemoveAll(dir) })
	return dir
}

func (b *fleetBuilder) exportPlain() []client.File {
	e, err := b.Files.Export(b.Context(), "ada", client.ExportRequest{})
	b.must(nil, err)
	return []client.File{{Name: "fleet.yaml", Text: e.Fleet}}
}

// exportSealed returns the documents, and the secrets after their decryption.
func (b *fleetBuilder) exportSealed(key *age.X25519Identity) []client.File {
	e, err := b.Files.Export(b.Context(), "ada", client.ExportRequest{Recipients: []string{key.Recipient().String()}})
	b.must(nil, err)
	b.Logf("export:\n%s", e.Fleet)
	b.assertNoSecrets(e.Secrets)
	secrets, err := sops.Decrypt("secrets.yaml", []byte(e.Secrets), func() ([]age.Identity, error) { return []age.Identity{key}, nil })
	b.must(nil, err)
	return []client.File{{Name: "fleet.yaml", Text: e.Fleet}, {Name: "secrets.yaml", Text: string(secrets)}}
}

var bundleValue = regexp.MustCompile(`: (\S{20,})`)

func (b *fleetBuilder) assertNoSecrets(text string) {
	b.Helper()
	secrets := []string{secretMark, token, "password: " + password}
	clusters, err := b.Store.Clusters(b.Context())
	b.must(nil, err)
	for _, c := range clusters {
		for _, match := range bundleValue.FindAllSubmatch(c.Secrets, -1) {
			secrets = append(secrets, string(match[1]))
		}
	}
	for _, secret := range secrets {
		if strings.Contains(text, secret) {
			b.Fatalf("the export has the secret %s", secret)
		}
	}
}

func (b *fleetBuilder) assertEmptyPlan(what string, files []client.File) {
	b.Helper()
	p, err := b.Files.Plan(b.Context(), client.FleetFiles{Files: files, Prune: true})
	b.must(nil, err)
	if len(p.Changes)+len(p.Refusals)+len(p.Warnings)+len(p.NotInFiles)+len(p.MachineConfigs.Groups) > 0 {
		b.Fatalf("the plan of %s is not empty: %+v", what, p)
	}
}

func (b *fleetBuilder) assertEqual(what string, want, got any) {
	b.Helper()
	if diff := gocmp.Diff(want, got, cmpopts.EquateEmpty()); diff != "" {
		b.Fatalf("%s (-want +got):\n%s", what, diff)
	}
}

// dropClusterState leaves out what files do not hold and machine configs depend on: clusters get their wanted versions, and are
// no longer bootstrapped.
func (b *fleetBuilder) dropClusterState() {
	b.must(b.Store.SQLite().ExecContext(b.Context(), "UPDATE clusters SET bootstrapped_at = 0"))
	b.changeClusters(func(c *fleet.Cluster) {
		c.ConfigForm, c.TalosVersion, c.KubernetesVersion = c.ConfigFormVersion(), c.NextTalos(), c.NextKubernetes()
		c.WantedTalos, c.WantedKubernetes = "", ""
	})
}

// recordSet holds settings by a key that is the same on every manager.
type recordSet struct {
	values map[string]any
	keys   map[string]string // by ID
}

// add adds the settings of a record, with keys in place of IDs.
func (s recordSet) add(key string, record any) {
	v := reflect.ValueOf(record)
	for name := range strings.FieldsSeq(recordFields[v.Type()].settings) {
		f := v.FieldByName(name)
		switch value := f.Interface().(type) {
		case fleet.Contents:
			s.add(key, value)
		case []fleet.Patch:
			for i, p := range value {
				s.add(fmt.Sprint(key, " patch ", i), p)
			}
		case string:
			s.values[key+" "+name] = cmp.Or(s.keys[value], value)
		default:
			s.values[key+" "+name] = value
		}
	}
}

// records reads all settings, machine configs, labels and taints without the exporter.
func (b *fleetBuilder) records() map[string]any {
	ctx, set := b.Context(), recordSet{map[string]any{}, map[string]string{}}
	all, err := b.Store.Records(ctx, nil)
	b.must(nil, err)
	accounts, err := b.Store.Accounts(ctx)
	b.must(nil, err)
	rules, err := b.Store.Rules(ctx, "")
	b.must(nil, err)
	notifiers, err := b.Store.Notifiers(ctx)
	b.must(nil, err)

	add := func(id, key string, record any) {
		set.keys[id] = key
		set.add(key, record)
	}
	for _, a := range accounts {
		add(a.ID, "account "+a.Name, a)
	}
	for id, s := range all.Schematics {
		s.YAML = strings.TrimSpace(s.YAML)
		add(id, "schematic "+s.Name, s)
	}
	for id, c := range all.Configs {
		add(id, "config "+c.Name, c)
	}
	for id, v := range all.VSwitches {
		set.keys[id] = "vSwitch " + v.ProviderID
	}
	for id, c := range all.Clusters {
		set.keys[id] = "cluster " + c.Name
	}
	for _, c := range all.Clusters {
		b.addClusterRecords(set, all, c)
	}
	for _, r := range rules {
		add(r.ID, "rule "+r.Name, r)
	}
	for _, n := range notifiers {
		add(n.ID, "alert channel "+n.Name, n)
	}
	b.addServerRecords(set, all, rules)
	return set.values
}

func (b *fleetBuilder) addClusterRecords(set recordSet, all *store.Records, c fleet.Cluster) {
	policy, err := b.Store.Policy(b.Context(), c.ID)
	b.must(nil, err)
	backups, err := b.Store.BackupPlan(b.Context(), c.ID)
	b.must(nil, err)
	gates, err := b.Store.Gates(b.Context(), c.ID)
	b.must(nil, err)
	firewall, err := b.Store.Firewall(b.Context(), c.ID)
	b.must(nil, err)

	key, form := set.keys[c.ID], c.ConfigFormVersion()
	c.ConfigForm, c.DiskPolicy = form[:len("v1.14")], cmp.Or(c.DiskPolicy, fleet.CleanOnly) // other spellings mean the same
	set.add(key, c)
	set.add(key+" policy", policy)
	set.add(key+" backups", backups)
	set.add(key+" firewall", firewall.Settings)
	for _, g := range gates {
		set.add(key+" gate "+g.Name, g)
	}
	groups, err := b.Pools.List(b.Context(), c.ID)
	b.must(nil, err)
	for _, g := range groups {
		set.add(key+" group "+g.Name, g)
	}
	set.add(key+" layer", all.Layer(fleet.ScopeCluster, c.ID).Contents)
	for _, role := range []fleet.Role{fleet.ControlPlane, fleet.Worker} {
		set.add(key+" "+string(role), all.Layer(fleet.ScopeRole, fleet.RoleOwnerID(c.ID, role)).Contents)
	}
}

func (b *fleetBuilder) addServerRecords(set recordSet, all *store.Records, rules []fleet.Rule) {
	servers, err := b.Store.Servers(b.Context(), store.ServerFilter{})
	b.must(nil, err)
	for _, s := range servers {
		key := "server " + s.ProviderID + " of " + set.keys[s.AccountID]
		set.values[key] = []string{s.Name, s.IPv4, s.IPv6, s.HostKey, string(s.Architecture)}
		s.Assignment.Hostname = s.Hostname()
		set.add(key, s.Assignment)
		set.add(key+" layer", all.Layer(fleet.ScopeServer, s.ID).Contents)
		if !s.Assignment.Assigned() || s.Assignment.Draft {
			continue
		}

		config, err := b.Renderer.MachineConfig(b.Context(), s)
		b.must(nil, err)
		labels, taints := fleet.LabelsAndTaintsFor(&s, nil, rules)
		set.values[key+" machine config"], set.values[key+" labels"], set.values[key+" taints"] = string(config.YAML), labels, taints
	}
}
