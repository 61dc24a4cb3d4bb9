package web_test

import (
	"testing"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/manage/patches"
)

// configFixture is a cluster with valid machine configs, and a config that its three servers use.
type configFixture struct {
	cluster fleet.Cluster
	config  fleet.Config
	servers []fleet.Server
}

const (
	sysctls = "machine:\n  sysctls:\n    vm.max_map_count: \"262144\"\n"
	mirror  = "machine:\n  env:\n    PASSWORD: s3cr3t-of-mirror\n    REGION: ${location}\n"
)

func (l *lab) newConfigFixture(t testing.TB, name string) configFixture {
	t.Helper()
	ctx, m := t.Context(), l.app.Manager
	var f configFixture
	var err error
	f.config, err = m.SaveConfig(ctx, "admin", fleet.Config{Name: name + "-base"})
	must(t, err)
	f.cluster, err = m.CreateCluster(ctx, "admin", client.NewCluster{Name: name, Endpoint: "https://203.0.113.5:6443", TalosVersion: "v1.13.3", KubernetesVersion: "v1.36.0", Config: f.config.ID})
	must(t, err)
	account, err := l.store.CreateAccount(ctx, fleet.Account{Name: name, Provider: fleet.HetznerRobot, User: robotUser + name, Password: robotPassword})
	must(t, err)
	var all []fleet.Server
	for i, role := range []string{"cp-1", "worker-1", "worker-2"} {
		all = append(all, fleet.Server{
			ProviderID: name + string(rune('1'+i)), Name: name + "-" + role, Product: "AX41-NVMe", Location: "FSN1-DC8", Architecture: fleet.AMD64,
			Status: "ready", Power: fleet.PowerOn, IPv4: "203.0.113." + string(rune('5'+i)),
		})
	}

	l.storeServers(t, account, all...)
	for i, s := range all {
		s = l.serverNamed(t, s.Name)
		role := fleet.Worker
		if i == 0 {
			role = fleet.ControlPlane
		}
		s.Assignment = fleet.Assignment{ClusterID: f.cluster.ID, Role: role, Hostname: s.Name, InstallDisk: "eui.00000000000000ff"}
		_, err := l.store.Assign(ctx, s.ID, s.Assignment)
		must(t, err)
		f.servers = append(f.servers, s)
	}

	return f
}

// layer returns the reference of the config's layer.
func (f configFixture) layer() patches.LayerRef {
	return patches.LayerRef{Scope: fleet.ScopeConfig, Owner: f.config.ID}
}

func (l *lab) addPatch(t testing.TB, f configFixture, p fleet.Patch, opts patches.SaveOptions) {
	t.Helper()
	_, err := l.app.Manager.AddPatch(t.Context(), "admin", f.layer(), p, -1, opts)
	must(t, err)
}

// seedConfigPages adds configs with patches, drafts and variables on top of populate, and returns the URLs of their pages.
func (l *lab) seedConfigPages(t testing.TB) []string {
	t.Helper()
	f := l.newConfigFixture(t, "fabric")
	l.addPatch(t, f, fleet.Patch{Name: "sysctls", Text: sysctls}, patches.SaveOptions{Reason: "elasticsearch wants it"})
	l.addPatch(t, f, fleet.Patch{Name: "mirror", Text: mirror, Role: fleet.Worker}, patches.SaveOptions{})
	l.addPatch(t, f, fleet.Patch{Name: "of-a-very-long-name-that-somebody-gave-it-in-a-hurry-at-night", Text: "machine: {sysctls: {a.b: c}}\n", Architecture: fleet.ARM64, Off: true}, patches.SaveOptions{})
	m := l.app.Manager
	_, err := m.SetVariable(t.Context(), "admin", f.layer(), "registry", "registry.example.com", patches.SaveOptions{})
	must(t, err)
	_, err = m.UpdatePatch(t.Context(), "admin", f.layer(), "sysctls", func(p *fleet.Patch) { p.Text += "    net.core.somaxconn: \"4096\"\n" }, patches.SaveOptions{Draft: true})
	must(t, err)
	_, err = m.SaveConfig(t.Context(), "admin", fleet.Config{Name: "nobody-uses-it"})
	must(t, err)
	config, role := "/configs/"+f.config.ID, "/layers/role/"+f.cluster.ID
	return []string{
		"/configs", config, config + "/edit", config + "/edit?patch=sysctls", config + "/edit?patch=sysctls&of=draft", config + "/edit?patch=mirror",
		config + "/variables", config + "/preview", config + "/preview?of=draft", config + "/history", config + "/diff?from=current&to=draft",
		config + "/blame", config + "/settings", "/configs/nobody-uses-it", "/configs/nobody-uses-it/preview", "/configs/nobody-uses-it/variables",
		"/configs/nobody-uses-it/history", "/configs/nobody-uses-it/settings",
		role + "?role=worker", role + "/edit?role=worker", "/layers/cluster/prod", "/layers/cluster/prod/preview", "/layers/server/" + f.servers[1].ID,
	}
}
