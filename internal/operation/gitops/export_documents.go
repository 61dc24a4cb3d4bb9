package gitops

import (
	"cmp"
	"reflect"
	"slices"
	"strings"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/base/lists"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/field"
	"github.com/talos-manager/talos-manager/internal/machineconfig/diff"
	"github.com/talos-manager/talos-manager/internal/machineconfig/fleetfile"
	"github.com/talos-manager/talos-manager/internal/manage"
)

// The kinds of documents.
const (
	kindAccount     = "Account"
	kindSchematic   = "Schematic"
	kindConfig      = "Config"
	kindCluster     = "Cluster"
	kindRule        = "Rule"
	kindServer      = "Server"
	kindWorkerGroup = "WorkerGroup"
	kindNotifier    = "Notifier"
)

// documentID identifies a document.
type documentID struct{ kind, name string }

// compare orders documents as an export does: each comes after the kinds that it may refer to.
func (d documentID) compare(other documentID) int {
	kinds := []string{kindAccount, kindSchematic, kindConfig, kindCluster, kindRule, kindServer, kindWorkerGroup, kindNotifier}
	return cmp.Or(cmp.Compare(slices.Index(kinds, d.kind), slices.Index(kinds, other.kind)), fleet.CompareNames(d.name, other.name))
}

func (d documentID) secretName(path string) string {
	return strings.ToLower(d.kind) + "/" + d.name + "/" + path
}

// exporter turns records into documents without defaults and without secrets.
type exporter struct {
	*fleetState
	sealed     bool // the secrets will be exported, too
	intentOnly bool // see withIntentOnly

	latest                    *fleetState // gives the names, so that a plan does not take a new name for a new record
	serverNames, vSwitchNames nameIndex
	redact                    func(fleet.Contents) fleet.Contents
	inUse                     map[string]bool // by cluster ID: its secrets may be on a server
	hasServers                map[string]bool // by account ID

	ids     map[documentID]string   // of the records behind the documents
	secrets map[string]secretRecord // that the documents refer to, by name

	// formerSecrets keeps a variable secret in a plan that removes the patch that made it one.
	formerSecrets map[string]secretRecord
}

// secretRecord is the value of a secret, and its place.
type secretRecord struct {
	documentID
	path, value string
}

func (f *Files) newExporter(st, latest *fleetState) *exporter {
	x := &exporter{
		fleetState: st, latest: latest, serverNames: latest.serverNames(), vSwitchNames: latest.vSwitchNames(), redact: f.m.ContentsRedactor(st.Records),
		inUse: map[string]bool{}, hasServers: map[string]bool{}, ids: map[documentID]string{}, secrets: map[string]secretRecord{},
	}
	for _, s := range st.servers {
		x.hasServers[s.AccountID] = true
		if s.State != fleet.Known || s.IsUnadopted() {
			x.inUse[s.Assignment.ClusterID] = true
		}
	}
	for id, c := range st.Clusters {
		_, named := st.parts[id]["secrets"]
		x.inUse[id] = x.inUse[id] || named || c.BootstrapServerID != "" || !c.BootstrappedAt.IsZero()
	}
	return x
}

// isExported reports whether a record needs a document. A listed server without settings comes from its account, and a manual
// account from its servers. A server that a group has ordered comes and goes with that.
func (x *exporter) isExported(id string) bool {
	if x.orderedByGroup[id] != "" && x.Layer(fleet.ScopeServer, id).Empty() || x.isOrderedBySpec(id) {
		return false
	}
	if s, ok := x.servers[id]; ok {
		hasSettings := s.MonthlyPrice != "" || !x.Layer(fleet.ScopeServer, id).Empty()
		return s.Provider == fleet.Manual || s.Assignment.Assigned() || s.MissingAt.IsZero() && hasSettings
	}
	return x.accounts[id].Provider != fleet.Manual || !x.hasServers[id]
}

// documents returns the documents of the included records.
func (x *exporter) documents(include func(id string) bool) fleetfile.Fleet {
	return fleetfile.Fleet{
		Accounts:     convertIncluded(x.accounts, include, x.account),
		Schematics:   convertIncluded(x.Schematics, include, x.schematic),
		Configs:      convertIncluded(x.Configs, include, x.config),
		Clusters:     convertIncluded(x.Clusters, include, x.cluster),
		Rules:        convertIncluded(lists.KeyBy(x.rules, func(r fleet.Rule) string { return r.ID }), include, x.rule),
		Servers:      convertIncluded(x.servers, include, x.server),
		WorkerGroups: convertIncluded(x.groups, include, x.group),
		Notifiers:    convertIncluded(x.notifiers, include, x.notifier),
	}
}

func convertIncluded[R, D any](records map[string]R, include func(id string) bool, convert func(R) D) (docs []D) {
	for id, r := range records {
		if include(id) {
			docs = append(docs, convert(r))
		}
	}
	return docs
}

// register notes the record of a document.
func (x *exporter) register(kind, name, id string) (documentID, fleetfile.Header) {
	x.ids[documentID{kind, name}] = id
	return documentID{kind, name}, fleetfile.Header{Name: name}
}

// secret returns the reference to a secret field, or nothing if it is empty.
func (x *exporter) secret(doc documentID, path, value string) fleetfile.Value {
	if value == "" {
		return fleetfile.Value{}
	}
	name := doc.secretName(path)
	x.secrets[name] = secretRecord{doc, path, value}
	return fleetfile.Value{Secret: name}
}

func (x *exporter) account(a fleet.Account) fleetfile.Account {
	id, header := x.register(kindAccount, a.Name, a.ID)
	return fleetfile.Account{
		Header: header, Provider: string(a.Provider), User: a.User, Token: x.secret(id, "token", a.Token), Password: x.secret(id, "password", a.Password),
	}
}

func (x *exporter) schematic(s fleet.Schematic) fleetfile.Schematic {
	_, header := x.register(kindSchematic, s.Name, s.ID)
	return fleetfile.Schematic{Header: header, YAML: fleetfile.YAML(s.YAML)}
}

func (x *exporter) configName(id string) string {
	if c, ok := x.latest.Configs[id]; ok {
		return c.Name
	}
	return x.Configs[id].Name
}

func (x *exporter) config(c fleet.Config) fleetfile.Config {
	id, header := x.register(kindConfig, x.configName(c.ID), c.ID)
	return fleetfile.Config{
		Header: header, InstallImage: c.InstallImage, KubernetesVersion: c.KubernetesVersion, KubeSpan: c.KubeSpan,
		Layer: x.layer(id, fileLayer{fleet.ScopeConfig, c.ID, ""}),
	}
}

func (x *exporter) layer(doc documentID, l fileLayer) (out fleetfile.Layer) {
	contents, parts := x.Layer(l.scope, l.owner()).Contents, x.parts[l.recordID]
	shown := x.redact(contents)

	for i, p := range contents.Patches {
		patch, path := field.Convert[fleetfile.Patch](p), l.patchPath(p.Name)
		patch.Patch = fleetfile.YAML(shown.Patches[i].Text)
		if parts[path].Secret {
			patch.Patch = diff.Secret
		}
		if string(patch.Patch) != p.Text {
			patch.Secret = x.secret(doc, path, p.Text).Secret
		}
		out.Patches = append(out.Patches, patch)
	}

	out.Variables = map[string]fleetfile.Value{}
	for name, value := range contents.Variables {
		out.Variables[name] = fleetfile.Value{Text: value}
		path := l.variablePath(name)
		if shown.Variables[name] != value || parts[path].Secret || x.formerSecrets[doc.secretName(path)].value == value {
			out.Variables[name] = x.secret(doc, path, value)
		}
	}
	return out
}

func (x *exporter) cluster(c fleet.Cluster) fleetfile.Cluster {
	id, header := x.register(kindCluster, c.Name, c.ID)
	doc := fleetfile.Cluster{
		Header: header, Endpoint: c.Endpoint, Issuer: c.Issuer, TalosVersion: c.NextTalos(), KubernetesVersion: c.NextKubernetes(),
		Config: x.configName(c.ConfigID), Schematic: x.Schematics[c.SchematicID].Name, VSwitch: x.vSwitchNames.nameOf(c.VSwitchID),
		PrivateNetwork: c.PrivateNetwork, PrivateMTU: c.PrivateMTU, LoadBalancer: c.LoadBalancer, CloudNetwork: c.CloudNetwork,
		Layer:         x.layer(id, fileLayer{fleet.ScopeCluster, c.ID, ""}),
		ControlPlanes: x.layer(id, fileLayer{fleet.ScopeRole, c.ID, fleet.ControlPlane}),
		Workers:       x.layer(id, fileLayer{fleet.ScopeRole, c.ID, fleet.Worker}),
		Policy:        x.policy(x.policies[c.ID]), Gates: map[string]client.NewGate{}, Addons: x.addonDocuments(id, c.ID),
	}
	if fleet.IsNewerMinor(c.NextTalos(), c.ConfigFormVersion()) {
		doc.ConfigForm = c.ConfigFormVersion()
	}
	if c.DiskPolicy != fleet.CleanOnly {
		doc.DiskPolicy = string(c.DiskPolicy)
	}
	if x.sealed || x.inUse[c.ID] { // the reference keeps another manager from generating secrets
		doc.Secrets = x.secret(id, "secrets", string(c.Secrets))
	}

	if x.approvals[c.ID] {
		doc.RequireApproval = new(true)
	}
	for _, g := range x.gates[c.ID] {
		doc.Gates[g.Name] = gateSettings(g)
	}
	if s := client.FirewallSettings(x.firewalls[c.ID]); !reflect.ValueOf(s).IsZero() {
		doc.Firewall = &s
	}
	if p := x.backups[c.ID]; p.Destination != "" {
		doc.Backups = &fleetfile.Backups{
			To: p.Destination, Region: p.Region, KeyID: p.KeyID, Secret: x.secret(id, "backups.secret", p.Secret), Recipient: p.Recipient,
			Every: fleet.DurationText(p.Interval), Keep: p.Keep, KeepFor: fleet.DurationText(p.KeepFor),
		}
	}
	return x.withSpec(doc, c)
}

func (x *exporter) policy(p fleet.Policy) *client.Policy {
	if samePolicy(p, fleet.Policy{}) {
		return nil
	}
	settings := manage.PolicySettings(p)
	settings.Soak = fleet.DurationText(p.Soak)
	// A deleted cluster stays as its ID, which an apply refuses. Left out, it would let the policy upgrade without a canary.
	settings.CanaryCluster = cmp.Or(x.Clusters[p.CanaryCluster].Name, p.CanaryCluster)
	return &settings
}

// gateSettings returns the settings that manage.NewGate turns into g, without the defaults.
func gateSettings(g fleet.Gate) client.NewGate {
	settings := field.Convert[client.NewGate](g)
	settings.Check = ""
	if inferred, _ := manage.NewGate(g.Name, settings); inferred.Check != g.Check {
		settings.Check = string(g.Check)
	}
	if g.StableFor != fleet.DefaultGateStableFor {
		settings.For = fleet.DurationText(g.StableFor)
	}
	if inferred, _ := manage.NewGate(g.Name, settings); inferred.Timeout != g.Timeout {
		settings.Within = fleet.DurationText(g.Timeout)
	}
	if g.Status == 200 {
		settings.Status = 0
	}
	return settings
}

func (x *exporter) rule(r fleet.Rule) fleetfile.Rule {
	_, header := x.register(kindRule, r.Name, r.ID)
	doc := fleetfile.Rule{Header: header, Cluster: x.Clusters[r.ClusterID].Name, Match: r.Match, Labels: r.Labels, After: overriddenRules(r, x.rules), Off: r.Off}
	for _, t := range r.Taints {
		doc.Taints = append(doc.Taints, t.String())
	}
	return doc
}

func (x *exporter) server(s fleet.Server) fleetfile.Server {
	name := x.serverNames.nameOf(s.ID)
	if name == "" { // it is being removed
		name = s.Name
	}
	id, header := x.register(kindServer, name, s.ID)

	a := s.Assignment
	doc := field.Convert[fleetfile.Server](a)
	doc.Header, doc.Layer = header, x.layer(id, fileLayer{fleet.ScopeServer, s.ID, ""})
	doc.Cluster, doc.Config, doc.Schematic = x.Clusters[a.ClusterID].Name, x.configName(a.ConfigID), x.Schematics[a.SchematicID].Name
	doc.MonthlyPrice = s.MonthlyPrice
	pool := x.groups[x.orderedByGroup[s.ID]] // naming its settings here would override later changes to them
	if a.ConfigID == pool.ConfigID {
		doc.Config = ""
	}
	if a.SchematicID == pool.SchematicID {
		doc.Schematic = ""
	}
	if a.Hostname == s.Name {
		doc.Hostname = ""
	}
	if s.Provider != fleet.Manual {
		return doc
	}

	doc.Address, doc.HostKey = s.ProviderID, s.HostKey
	if s.SSHPort() == 0 {
		doc.Address = s.Address()
	}
	if account := x.accounts[s.AccountID].Name; account != fleet.ManualAccount {
		doc.Account = account
	}
	if s.Architecture != fleet.AMD64 {
		doc.Architecture = string(s.Architecture)
	}
	return doc
}

func (x *exporter) notifier(n fleet.Notifier) fleetfile.Notifier {
	id, header := x.register(kindNotifier, n.Name, n.ID)
	return fleetfile.Notifier{
		Header: header, Via: string(n.Kind), Address: x.secret(id, "address", n.Address), Quiet: n.QuietHours, TimeZone: n.TimeZone, UrgentOnly: n.UrgentOnly,
	}
}
