package gitops_test

import (
	"context"
	"fmt"
	"net/http"
	"net/url"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"pgregory.net/rapid"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/firewall"
	"github.com/talos-manager/talos-manager/internal/manage"
	"github.com/talos-manager/talos-manager/internal/manage/managetest"
	"github.com/talos-manager/talos-manager/internal/manage/patches"
	"github.com/talos-manager/talos-manager/internal/store"
)

// secretMark is in every secret that a fleetBuilder makes up.
const secretMark = "Hunter2xyz"

var (
	// Many of these names are numbers, booleans or null in YAML, unless they are quoted.
	recordNames = []string{"prod", "a-2", "a-10", "123", "1e3", "true", "null", "no", "0x1f", "010"}
	cloudNames  = append([]string{"db-1", "db.example.com"}, recordNames...)
	robotNames  = append([]string{"", "Rack 7: db #1", "cloud/db-1", "robot/db-1", " db-1 ", "~", "zürich"}, cloudNames...)

	variableValues = []string{"plain", "", "1.30", "true", "~", "two\nlines\n", " padded ", "a: b # c", `"quoted"`, "{secret: x}", "${other}", "ü\t"}

	// patchTexts have NUM for a number, and SECRET for a secret.
	patchTexts = []string{
		"machine:\n  sysctls:\n    vm.a: \"NUM\"\n",
		"# why\nmachine:\n    sysctls:   # odd indent\n\n        vm.b: 'NUM'\n# the end\n",
		"machine: {sysctls: {vm.c: 'NUM'}}",
		"---\nmachine:\n  sysctls:\n    vm.d: \"NUM\"\n\n\n",
		"machine:\r\n  sysctls:\r\n    vm.e: \"NUM\"\r\n",
		"  machine:\n    sysctls:\n      vm.f: \"NUM\"  \n",
		`{"machine": {"sysctls": {"vm.g": "NUM"}}}` + "\n",
		"machine:\n  sysctls:\n    vm.h: &n \"NUM\"\n    vm.i: *n\n",
		"machine:\n  env:\n    RACK: \"NUM-${hostname}\"\n    ROW: ${row}\n",
		"machine:\n  env:\n    NOTE: |-\n      NUM\n\n      ---\n      # no comment",
		"machine:\n  env:\n    KEPT: |+\n      NUM\n\n",
		"- op: add\n  path: /machine/env\n  value: {JSON: 'NUM'}\n",
		`[{"op": "add", "path": "/machine/env", "value": {"JSON": "NUM"}}]`,
		"machine:\n  sysctls:\n    vm.j: \"NUM\"\n---\n# second\napiVersion: v1alpha1\nkind: ExtensionServiceConfig\nname: sNUM\nenvironment: [A=b]\n",
		"machine:\n  registries:\n    config:\n      rNUM.example.com:\n        auth:\n          username: ada # the robot\n          password: SECRET\n",
		"machine: {registries: {config: {qNUM.example.com: {auth: {username: ada, password: \"${pull}\"}}}}}\n",
		"apiVersion: v1alpha1\nkind: ExtensionServiceConfig\nname: tNUM\nenvironment:\n  - TS_AUTHKEY=SECRET\n",
		"- {op: add, path: /machine/registries, value: {config: {jNUM.example.com: {auth: {username: ada, password: SECRET}}}}}\n",
	}

	schematicTexts = []string{
		"# for Longhorn\ncustomization:\n  systemExtensions:\n    officialExtensions:\n      - siderolabs/iscsi-tools # a comment\n",
		"customization: {extraKernelArgs: [net.ifnames=0, 'console=ttyS0']}",
		"",
	}
)

// fleetBuilder makes a random fleet through the use cases that pages and commands call.
type fleetBuilder struct {
	*rapid.T
	*managetest.Lab
	bucket, folder string // for backups

	schematics, configs, clusters []string // names; the first two also have "" for none
}

func pick[T any](b *fleetBuilder, label string, all ...T) T {
	return rapid.SampledFrom(all).Draw(b.T, label)
}

func pickSome[T comparable](b *fleetBuilder, label string, most int, all ...T) []T {
	return rapid.SliceOfNDistinct(rapid.SampledFrom(all), 0, most, rapid.ID).Draw(b.T, label)
}

func (b *fleetBuilder) flip(label string) bool { return rapid.Bool().Draw(b.T, label) }

func (b *fleetBuilder) secret() string { return secretMark + pick(b, "secret", "0", "1", "2") }

func (b *fleetBuilder) must(_ any, err error) {
	b.Helper()
	if err != nil {
		b.Fatal(err)
	}
}

// try reports whether the manager took a change. Some random changes do not fit the rest of the fleet.
func (b *fleetBuilder) try(_ any, err error) bool {
	b.Helper()
	if kind := fleet.KindOf(err); err != nil && kind != fleet.Invalid && kind != fleet.Conflict && kind != fleet.Refused {
		b.Fatal(err)
	}
	if err != nil {
		b.Logf("refused: %v", err)
	}
	return err == nil
}

// rent adds servers and vSwitches to the simulator.
func (b *fleetBuilder) rent() {
	for _, name := range rapid.SliceOfN(rapid.SampledFrom(robotNames), 1, 4).Draw(b.T, "dedicated") {
		b.Sim.AddDedicated(login, name)
	}
	for _, name := range pickSome(b, "cloud", 2, cloudNames...) {
		b.Sim.AddCloud(token, name)
	}

	robot := &http.Client{Transport: &http.Transport{DialContext: b.Sim.Dial, DisableKeepAlives: true}}
	for _, name := range rapid.SliceOfN(rapid.SampledFrom([]string{"lan", "4001", "my net"}), 0, 3).Draw(b.T, "vSwitches") {
		form := url.Values{"name": {name}, "vlan": {pick(b, "VLAN", "4000", "4001")}}
		req, err := http.NewRequestWithContext(b.Context(), http.MethodPost, b.Sim.RobotURL()+"/vswitch", strings.NewReader(form.Encode()))
		b.must(nil, err)
		req.SetBasicAuth(login, password)
		req.Header.Set("Content-Type", "application/x-www-form-urlencoded")
		resp, err := robot.Do(req)
		b.must(nil, err)
		if resp.Body.Close(); resp.StatusCode >= 300 {
			b.Fatalf("create a vSwitch: %s", resp.Status)
		}
	}
}

func (b *fleetBuilder) build() {
	b.schematics, b.configs = []string{""}, []string{""}
	b.addAccount(client.NewAccount{Name: "robot", Provider: client.HetznerRobot, User: login, Password: password})
	b.addManualServers()
	if b.flip("cloud account") { // its servers may have the names of manual ones
		b.addAccount(client.NewAccount{Name: "cloud", Provider: client.HetznerCloud, Token: token})
	}

	for _, name := range pickSome(b, "schematics", 2, recordNames...) {
		if b.try(b.CreateSchematic(b.Context(), "ada", manage.SchematicEdit{Name: name, YAML: new(pick(b, "schematic", schematicTexts...))})) {
			b.schematics = append(b.schematics, name)
		}
	}
	for _, name := range pickSome(b, "configs", 2, recordNames...) {
		b.addConfig(name)
	}
	for _, name := range rapid.SliceOfNDistinct(rapid.SampledFrom(recordNames), 1, 3, rapid.ID).Draw(b.T, "clusters") {
		b.addCluster(name)
	}

	servers, err := b.Store.Servers(b.Context(), store.ServerFilter{})
	b.must(nil, err)
	for i, s := range servers {
		b.assign(i, s)
	}
	for _, name := range b.clusters {
		b.setPolicy(name)
		b.setGates(name)
		b.setBackups(name)
		b.setFirewall(name)
		b.setGroups(name)
		b.run(name)
	}
	b.addRules()
	if b.flip("delete a cluster") {
		b.deleteUnlessCanary(pick(b, "cluster", b.clusters...))
	}
	b.addNotifiers()
}

// deleteUnlessCanary spares a cluster that a policy waits for: the export of that policy is rightly refused.
func (b *fleetBuilder) deleteUnlessCanary(name string) {
	clusters, err := b.Store.Clusters(b.Context())
	b.must(nil, err)
	for _, c := range clusters {
		p, err := b.Store.Policy(b.Context(), c.ID)
		b.must(nil, err)
		if slices.ContainsFunc(clusters, func(canary fleet.Cluster) bool { return canary.Name == name && canary.ID == p.CanaryCluster }) {
			return
		}
	}
	b.try(nil, b.DeleteCluster(b.Context(), "ada", name))
}

func (b *fleetBuilder) addAccount(n client.NewAccount) {
	a, err := b.AddAccount(b.Context(), "ada", n)
	b.must(nil, err)
	driver, err := b.New(a)
	b.must(nil, err)
	listing, err := driver.List(b.Context())
	b.must(nil, err)
	b.must(b.Store.SyncServers(b.Context(), a.ID, listing.Records(a.Provider), listing.VSwitches, time.Now()))
}

// addManualServers gives each name its own addresses, and the same account and architecture in every fleet: files cannot change these.
func (b *fleetBuilder) addManualServers() {
	const hostKey = "SHA256:47DEQpj8HBSa+/TImW+5JCeuQeRkm5NMpJWZG3hSuFU"
	for _, n := range pickSome(b, "manual servers", 3,
		client.NewServer{Name: "db-1", Address: "1"}, client.NewServer{Name: "nas", Address: "2"}, client.NewServer{Name: "123", Address: "3", Account: "office"},
		client.NewServer{Name: "pi", Address: "4", Account: "office", Architecture: "arm64"},
	) {
		n.Address = fmt.Sprintf(pick(b, "address", "192.0.2.%s", "192.0.2.%s:2222", "2001:db8:ffff::%s", "[2001:db8:ffff::%s]:2222", "127.0.0.1:220%s"), n.Address)
		n.HostKey = pick(b, "host key", "", hostKey, hostKey+" SHA256:"+strings.Repeat("A", 43))
		if b.try(b.AddServer(b.Context(), "ada", n)) && pick(b, "server", "stays", "stays", "stays", "goes") == "goes" {
			b.must(nil, b.RemoveServer(b.Context(), "ada", n.Name)) // its account may be left empty
		}
	}
}

func (b *fleetBuilder) contents() fleet.Contents {
	c := fleet.Contents{Variables: map[string]string{}}
	for _, name := range pickSome(b, "patches", 3, recordNames...) {
		text := strings.NewReplacer("NUM", pick(b, "number", "1", "2", "3"), "SECRET", b.secret()).Replace(pick(b, "text", patchTexts...))
		p := fleet.Patch{Name: name, Text: text}
		if b.flip("limited") {
			p.Off, p.Architecture, p.Provider = b.flip("off"), pick(b, "architecture", "", fleet.AMD64, fleet.ARM64), pick(b, "provider", "", fleet.HetznerRobot, fleet.Manual)
			p.Role = pick(b, "role", "", "", fleet.Worker, fleet.ControlPlane)
		}
		if strings.Contains(text, "${row}") {
			c.Variables["row"] = "r7"
		}
		if strings.Contains(text, "${pull}") {
			c.Variables["pull"] = b.secret()
		}
		c.Patches = append(c.Patches, p)
	}
	for _, name := range pickSome(b, "variables", 2, "rack", "y", "null", "api_token") {
		if c.Variables[name] = pick(b, "value", variableValues...); name == "api_token" {
			c.Variables[name] = b.secret()
		}
	}
	return c
}

func (b *fleetBuilder) setLayer(ref patches.LayerRef) {
	if c := b.contents(); !c.Empty() {
		b.try(b.SetLayer(b.Context(), "ada", ref, c, patches.SaveOptions{}))
	}
}

func (b *fleetBuilder) addConfig(name string) {
	c := fleet.Config{Name: name, Contents: b.contents()}
	c.InstallImage, c.KubernetesVersion = pick(b, "image", "", "ghcr.io/siderolabs/installer:v1.13.9"), pick(b, "Kubernetes", "", "v1.35.1", "1.35.2")
	c.KubeSpan = b.flip("KubeSpan")
	if b.try(b.SaveConfig(b.Context(), "ada", c)) {
		b.configs = append(b.configs, name)
	}
}

func (b *fleetBuilder) addCluster(name string) {
	n := client.NewCluster{
		Name: name, Endpoint: pick(b, "endpoint", "https://203.0.113.9:6443", "https://k8s.example.com:6443/", "https://[2001:db8::9]:6443"),
		TalosVersion: pick(b, "Talos", "v1.13.8", "1.13.9", "v1.14.0", "v1.14.0-rc.1"), KubernetesVersion: pick(b, "Kubernetes", "v1.35.1", "1.35.2"),
		Schematic: pick(b, "schematic", b.schematics...), PrivateNetwork: pick(b, "network", "", "10.0.0.0/16"),
		PrivateMTU: pick(b, "MTU", 0, 1400), DiskPolicy: pick(b, "disk policy", "", "clean-only", "wipe-all"),
	}
	vSwitches, err := b.Store.VSwitches(b.Context(), "")
	b.must(nil, err)
	if len(vSwitches) > 0 && b.flip("vSwitch") {
		n.VSwitch = vSwitches[rapid.IntRange(0, len(vSwitches)-1).Draw(b.T, "vSwitch")].ID
	}
	b.must(b.CreateCluster(b.Context(), "ada", n))
	b.clusters = append(b.clusters, name)

	b.try(b.UpdateCluster(b.Context(), "ada", name, client.ClusterChange{
		Config: new(pick(b, "config", b.configs...)), ConfigForm: new(pick(b, "form", "", "v1.12.3", "v1.13.0")),
	}))
	b.setLayer(clusterLayer(name))
	for _, role := range pickSome(b, "roles", 2, fleet.ControlPlane, fleet.Worker) {
		b.setLayer(patches.LayerRef{Scope: fleet.ScopeRole, Owner: name, Role: role})
	}
}

func (b *fleetBuilder) assign(i int, s fleet.Server) {
	if pick(b, "assigned", true, true, true, false) {
		change := client.AssignmentChange{Cluster: new(pick(b, "cluster", b.clusters...))}
		if b.flip("with settings") {
			change.Role, change.Hostname = new(pick(b, "role", "worker", "controlplane")), new(pick(b, "hostname", "", "node-1", "node-2", s.Name))
			change.Config, change.Schematic = new(pick(b, "config", b.configs...)), new(pick(b, "schematic", b.schematics...))
			change.PrivateIP = new(pick(b, "private address", "", fmt.Sprintf("10.0.0.%d", i+1), "10.0.1.1"))
			change.InstallDisk = new(pick(b, "disk", "", "eui.0025388b01", "serial:S4 EV", "rule:smallest,transport=nvme"))
			change.EphemeralDisk = new(pick(b, "ephemeral", "", "wwid:eui.0025388b02"))
			change.DiskPolicy, change.Draft = new(pick(b, "disk policy", "", "clean-only", "wipe-ours")), b.flip("draft")
		}
		b.try(b.Assign(b.Context(), "ada", s.ID, change))
	}
	if b.flip("own layer") {
		b.setLayer(serverLayer(s.ID))
	}
}

// run may record what operations leave of a running cluster, and then ask for newer versions.
func (b *fleetBuilder) run(name string) {
	if !b.flip("runs") {
		return
	}
	old, err := b.Store.Cluster(b.Context(), name)
	b.must(nil, err)
	servers, err := b.Store.Servers(b.Context(), store.ServerFilter{ClusterID: old.ID})
	b.must(nil, err)
	for _, s := range servers {
		if !s.Assignment.Draft {
			b.must(b.Store.ClaimBootstrap(b.Context(), old.ID, s.ID))
			b.must(nil, b.Store.MarkBootstrapped(b.Context(), old.ID, time.Now()))
			b.must(nil, b.Store.SetState(b.Context(), s.ID, fleet.Known, fleet.Ready))
		}
	}

	if moved := old; b.flip("moved") {
		moved.Issuer, moved.Endpoint = old.Endpoint, "https://lb.example.com:6443"
		b.must(nil, b.Store.PatchCluster(b.Context(), old, moved))
	}
	b.try(b.UpdateCluster(b.Context(), "ada", name, client.ClusterChange{
		TalosVersion: pick(b, "wanted Talos", nil, new("v1.14.1")), KubernetesVersion: pick(b, "wanted Kubernetes", nil, new("v1.36.3")),
	}))
}

func (b *fleetBuilder) setPolicy(cluster string) {
	if !b.flip("policy") {
		return
	}
	b.try(b.SetPolicy(b.Context(), "ada", cluster, client.Policy{
		Channel: pick(b, "channel", "", "patch", "minor", "pinned"), Windows: pickSome(b, "windows", 2, "Sat 02:00-06:00", "Mon-Fri 22:00-04:00"),
		TimeZone: pick(b, "zone", "", "UTC", "Europe/Berlin"), Freeze: pickSome(b, "freeze", 2, "2026-12-24", "2026-12-20..2027-01-06"),
		Apply: b.flip("apply"), Approve: b.flip("approve"), Nodes: pick(b, "nodes", 0, 3), Canary: pick(b, "canary", "", "role=worker,location=fsn1"),
		CanaryCluster: pick(b, "canary cluster", append([]string{""}, b.clusters...)...), Soak: pick(b, "soak", "", "72h", "90m", "1h0m30s"),
	}))
}

func (b *fleetBuilder) setFirewall(cluster string) {
	if !b.flip("firewall") {
		return
	}
	s, err := firewall.Normalize(fleet.FirewallSettings{
		On: b.flip("on"), Kubernetes: pick(b, "Kubernetes API", nil, []string{"nobody"}, []string{"203.0.113.0/24", "2001:db8::9"}),
		Talos: pick(b, "Talos' API", nil, []string{"everywhere"}, []string{"198.51.100.7"}), Manager: pick(b, "manager", nil, []string{"everywhere"}),
		Ports: pickSome(b, "ports", 2, "web", "123: udp 53 from cluster on all"), CNI: pick(b, "CNI", "", "cilium"), TalosOnly: b.flip("Talos only"),
	})
	b.must(nil, err)
	c, err := b.Store.Cluster(b.Context(), cluster)
	b.must(nil, err)
	b.must(nil, b.Store.Edit(b.Context(), "set a firewall", nil, func(e *store.Edit) error { return e.SetFirewallSettings(b.Context(), c.ID, s) }))
}

var anySum = client.GroupConsent{Monthly: "100000"}

// setGroups makes groups if the fleet has a Cloud project. Nothing orders their servers.
func (b *fleetBuilder) setGroups(cluster string) {
	for _, name := range pickSome(b, "groups", 2, fleet.DefaultGroup, "db") {
		b.try(b.Pools.Set(b.Context(), "ada", cluster, name, client.WorkerGroupChange{
			Type: pick(b, "type", "cpx32", "ccx13"), Locations: pickSome(b, "locations", 2, "fsn1", "nbg1"), Count: new(pick(b, "count", 0, 1, 5)),
			ReplaceAfter: pick(b, "replace after", "", "90m", "never"), GroupConsent: anySum,
		}))
	}
}

func (b *fleetBuilder) setGates(cluster string) {
	for _, name := range pickSome(b, "gates", 2, "nodes", "pods", "shop", "123") {
		g := pick(b, "gate",
			fleet.Gate{}, fleet.Gate{Check: fleet.GateEtcd}, fleet.Gate{URL: "https://shop.example.com/up?a=b#c"}, fleet.Gate{URL: "http://shop.example.com", Status: 204},
			fleet.Gate{Kind: "apps/v1/Deployment", Namespace: "shop", Object: "web", Expression: "object.status.readyReplicas ==\n  object.spec.replicas"},
			fleet.Gate{Kind: "v1/Pod", Selector: "app=web,tier!=test", Expression: `object.status.phase == "Running"`},
		)
		g.Name, g.StableFor, g.Timeout = name, pick(b, "for", 0, 30*time.Second, 10*time.Minute, 1500*time.Millisecond), pick(b, "within", 0, 15*time.Minute, time.Hour)
		b.try(b.SetGate(b.Context(), "ada", cluster, g))
	}
}

func (b *fleetBuilder) setBackups(cluster string) {
	if !b.flip("backups") {
		return
	}
	p := fleet.BackupPlan{
		Destination: filepath.Join(b.folder, "my backups"), Recipient: "age1ql3z7hjy54pw3hyww5ayyfg7zqgvc7w3j2elw8zmrj2kg5sfn9aqmcac8p",
		Interval: pick(b, "every", 0, 6*time.Hour, 90*time.Minute), Keep: pick(b, "keep", 0, 28), KeepFor: pick(b, "keep for", 0, 30*24*time.Hour, 36*time.Hour),
	}
	if b.flip("in a bucket") {
		p.Destination, p.Region, p.KeyID, p.Secret = b.bucket, pick(b, "region", "", "fsn1"), "0123", b.secret()
	}
	b.must(b.SetBackupPlan(b.Context(), "ada", cluster, p))
}

func (b *fleetBuilder) addRules() {
	for range rapid.IntRange(0, 5).Draw(b.T, "rules") {
		r := fleet.Rule{
			Name: pick(b, "name", append([]string{""}, recordNames...)...), Match: pick(b, "match", "role=worker", "db", "1"), Labels: map[string]string{},
			Taints: pickSome(b, "taints", 2, fleet.Taint{Key: "db", Effect: "NoSchedule"}, fleet.Taint{Key: "db", Value: "1", Effect: "NoSchedule"}, fleet.Taint{Key: "db", Effect: "NoExecute"}),
			Off:    b.flip("off"),
		}
		for _, key := range pickSome(b, "labels", 2, "tier", "example.com/on") {
			r.Labels[key] = pick(b, "label", "", "true", "1.10")
		}
		if b.flip("for one cluster") {
			c, err := b.Store.Cluster(b.Context(), pick(b, "cluster", b.clusters...))
			b.must(nil, err)
			r.ClusterID = c.ID
		}
		b.try(b.AddRule(b.Context(), "ada", r))
	}
}

// addNotifiers gives each name the same kind in every fleet, because that cannot change.
func (b *fleetBuilder) addNotifiers() {
	for _, kind := range pickSome(b, "alert channels", 2, fleet.NotifierKinds...) {
		n := client.NewNotifier{
			Name: "by-" + string(kind), Kind: string(kind), Address: "https://chat.example.com/" + b.secret(), UrgentOnly: b.flip("urgent only"),
			Quiet: pickSome(b, "quiet", 2, "daily 22:00-07:00", "Sat-Sun 00:00-24:00"), TimeZone: pick(b, "zone", "", "Europe/Berlin"),
		}
		if kind == "email" {
			n.Address = b.secret() + "@example.com, ops@example.com"
		}
		b.must(b.AddNotifier(b.Context(), "ada", n))
	}
}

func sendNothing(context.Context, fleet.Notifier) error { return nil }
