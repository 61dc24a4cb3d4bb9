package web_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/manage/patches"
)

// seedClusterPages adds records for the cluster, account and settings pages on top of populate, and returns the pages' URLs.
func (l *lab) seedClusterPages(t testing.TB) []string {
	t.Helper()
	big := l.addBigCluster(t)
	l.drainBudgets(t)
	l.app.Operations.URL = l.server.URL // serves /healthz and /config in tests
	paths := []string{"/accounts", "/settings", "/settings?ask=now", "/clusters/prod/access", "/clusters/empty/delete"}
	for _, tab := range []string{
		"", "?ask=now", "/history", "/backups", "/access", "/settings", "/settings?ask=now", "/settings?plan=yes&network=10.0.0.0%2F16&mtu=1400",
		"/settings?plan=yes&mtu=many", "/bootstrap", "/endpoint", "/etcd/remove?member=gone-1",
	} {
		paths = append(paths, "/clusters/"+big.ID+tab)
	}
	return append(paths, l.seedBackupPages(t, big)...)
}

// addBigCluster records a running cluster in three sites. Nothing listens at the addresses of its nodes.
func (l *lab) addBigCluster(t testing.TB) fleet.Cluster {
	t.Helper()
	ctx := t.Context()
	account, err := l.store.CreateAccount(ctx, fleet.Account{Name: "big", Provider: fleet.HetznerRobot, User: "#ws+big", Password: "x"})
	must(t, err)
	all := make([]fleet.Server, 19)
	for i := range all {
		all[i] = fleet.Server{
			Provider: fleet.HetznerRobot, ProviderID: fmt.Sprint(8000 + i), Name: fmt.Sprintf("big-%d", i), Product: "AX102", Location: []string{"FSN1-DC8", "FSN1-DC14", "HEL1-DC2", "FSN1-DC3"}[i%4],
			Architecture: fleet.AMD64, Status: "ready", Power: fleet.PowerOn, IPv4: fmt.Sprintf("127.0.0.%d", 10+i),
		}
	}

	all[2].Location, all[18].Location, all[18].Provider = "NBG1-DC3", "", fleet.HetznerCloud
	for i := range 15 {
		all[i].VSwitchID = "9"
	}
	_, err = l.store.SyncServers(ctx, account.ID, all, []fleet.VSwitch{{ProviderID: "9", Name: "private", VLAN: 4009}}, time.Now())
	must(t, err)
	vswitches, err := l.store.VSwitches(ctx, account.ID)
	must(t, err)
	c, err := l.app.Manager.CreateCluster(ctx, "test", client.NewCluster{Name: "big", Endpoint: "https://kubernetes.a-rather-long-name-of-a-company.example.com:6443", VSwitch: vswitches[0].ID})
	must(t, err)
	must(t, l.store.MarkBootstrapped(ctx, c.ID, time.Now()))

	for i := range all {
		l.addBigClusterNode(t, c, i)
	}
	ref := patches.LayerRef{Scope: fleet.ScopeCluster, Owner: "big"}
	contents := fleet.Contents{Patches: []fleet.Patch{{Name: "old", Text: "machine:\n  time:\n    servers: [pool.ntp.org]\n"}}}
	_, err = l.app.Manager.SetLayer(ctx, "test", ref, contents, patches.SaveOptions{})
	must(t, err)
	_, err = l.app.Manager.SetLayer(ctx, "test", ref, fleet.Contents{}, patches.SaveOptions{Draft: true})
	must(t, err)

	for _, g := range []fleet.Gate{{Name: "nodes"}, {Name: "shop", URL: "https://127.0.0.9/health/of/a/rather/long/address/that/nobody/asks"}, {Name: "database", Kind: "apps/v1/StatefulSet", Namespace: "db", Object: "postgres", Expression: "object.status.readyReplicas == object.spec.replicas"}} {
		_, err := l.app.Manager.SetGate(ctx, "test", c.ID, g)
		must(t, err)
	}
	l.addClusterProblems(t, c)
	policy := client.Policy{Channel: "patch", Windows: []string{"Sat 02:00-06:00", "Sun 02:00-06:00"}, TimeZone: "Europe/Berlin", Canary: "role=worker,location=fsn1-dc8", Soak: "72h"}
	_, err = l.app.Manager.SetPolicy(ctx, "test", c.ID, policy)
	must(t, err)
	must(t, l.store.SetBackupPlan(ctx, fleet.BackupPlan{
		ClusterID: c.ID, Destination: "https://fsn1.your-objectstorage.com/backups-of-clusters/prod", KeyID: "F2Q9", Recipient: "age14rx5zcyu476a3dqakeqyt0s9mnwpuzcnmtz6wvxvgqke0c6qyyds6z8358",
		Interval: 6 * time.Hour, KeepFor: 90 * 24 * time.Hour,
	}))
	for i := range 7 {
		at := time.Now().Add(-time.Duration(i) * 6 * time.Hour)
		must(t, l.store.AddBackup(ctx, fleet.Backup{
			ID: fleet.NewID(), ClusterID: c.ID, At: at, Name: "big-" + at.UTC().Format("20060102T150405Z") + ".tar.age", Destination: "https://fsn1.your-objectstorage.com/backups-of-clusters/prod",
			Source: "control-plane-2", Revision: int64(9_812_345 - i*1000), Size: 84_213_991,
		}))
	}
	for i, d := range []fleet.Drill{
		{Result: fleet.DrillPassed, Nodes: 19, Namespaces: 42, Secrets: 317},
		{Result: fleet.DrillFailed, Reason: "the secrets in the snapshot do not open with the keys in the backup"},
	} {
		d.ID, d.ClusterID, d.At = fleet.NewID(), c.ID, time.Now().Add(time.Duration(i-30)*24*time.Hour)
		d.Name, d.Actor = "big-"+d.At.UTC().Format("20060102T150405Z")+"-rfbog.tar.age", "maria"
		must(t, l.store.AddDrill(ctx, d))
	}
	return c
}

// addClusterProblems records current and past health problems of a cluster.
func (l *lab) addClusterProblems(t testing.TB, c fleet.Cluster) {
	t.Helper()
	s := l.serverNamed(t, "big-3")
	ago := func(d time.Duration) time.Time { return time.Now().Add(-d) }
	must(t, l.store.UpdateFaults(t.Context(), c.ID, []fleet.Fault{
		{Check: "etcd", Reason: "2 of 3 members run", Urgent: true, Since: ago(0), Hint: fleet.Advicef("see which member has what: %s", fleet.Command("etcd status", "big"))},
		{ServerID: s.ID, Node: s.Hostname(), Check: "talos", Reason: "Talos does not answer", Urgent: true, Since: ago(3 * time.Hour), Hint: fleet.Advicef("look at the server's screen, and reboot it by force: %s", fleet.Command("server reboot", s.Name, "--hard"))},
		{ServerID: s.ID, Node: s.Hostname(), Check: "disk /var", Reason: "/var is 91 % full", Since: ago(50 * time.Hour), Hint: fleet.Advicef("see what uses the space: %s", fleet.ExternalCommand("talosctl -n %s usage -d 2 /var", s.Address()))},
		{Check: "kubernetes", Reason: "it did not answer", Urgent: true, Since: ago(30 * time.Hour)},
	}, nil, nil))
	all, err := l.store.Faults(t.Context(), c.ID, time.Time{})
	must(t, err)
	must(t, l.store.UpdateFaults(t.Context(), c.ID, nil, nil, []string{all[2].ID}))
}

// addBigClusterNode records server big-i as a node of the cluster.
func (l *lab) addBigClusterNode(t testing.TB, c fleet.Cluster, i int) {
	t.Helper()
	s := l.serverNamed(t, fmt.Sprintf("big-%d", i))
	role, state := fleet.Worker, fleet.Ready
	if i < 3 {
		role = fleet.ControlPlane
	}
	switch i {
	case 3:
		state = fleet.Unhealthy
	case 4:
		state = fleet.Known
	case 7:
		state = fleet.Configured
	}
	_, err := l.store.Assign(t.Context(), s.ID, fleet.Assignment{
		ClusterID: c.ID, Role: role, Hostname: fmt.Sprintf("node-%d-of-the-big-cluster", i), PrivateIP: fmt.Sprintf("10.0.2.%d", i+1), InstallDisk: "eui.0000000000000000", Draft: i == 4,
	})
	must(t, err)
	if state != fleet.Known {
		must(t, l.store.SetState(t.Context(), s.ID, fleet.Known, state))
	}
}

// drainBudgets uses up one group of an account's API calls and most of another.
func (l *lab) drainBudgets(t testing.TB) {
	t.Helper()
	big, err := l.store.Account(t.Context(), "big")
	must(t, err)
	for group, used := range map[string]int{"robot POST /reset": 44, "robot POST /wol": 10, "robot /server": 12} {
		calls := map[string]int{"robot POST /reset": 50, "robot POST /wol": 10, "robot /server": 200}[group]
		for range used {
			_, err := l.store.TakeCall(t.Context(), big.ID, group, calls, time.Hour, false, time.Now().Add(-20*time.Minute))
			must(t, err)
		}
	}
}
