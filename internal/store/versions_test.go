package store_test

import (
	"testing"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/store"
	"github.com/talos-manager/talos-manager/internal/store/storetest"
)

// Release 39d8bdb stores only one version of a cluster, which serves as the running version, the wanted version and the config
// format. It can run beside a later release without overwriting that release's data.
func TestVersionsOfAnEarlierReleaseCountAsRunning(t *testing.T) {
	storetest.EachUnmigrated(t, func(t *testing.T, d storetest.Database) {
		const released = 10 // its last migration
		db, box := createOldSchema(t, d, released), d.Options.Box
		run := func(statement string, args ...any) {
			t.Helper()
			if _, err := db.ExecContext(t.Context(), statement, args...); err != nil {
				t.Fatal(err)
			}
		}
		create := func(id string) {
			run(`INSERT INTO clusters (id, name, endpoint, talos_version, kubernetes_version, secrets, created_at, bootstrap_server_id, bootstrapped_at, private_network, private_mtu, disk_policy)
				VALUES ($1, $1, 'https://203.0.113.1:6443', 'v1.13.9', 'v1.35.1', $2, 1, '', 0, '', 0, '')`, id, box.Seal([]byte("x"), "clusters/secrets/"+id))
		}
		checkVersions := func(c fleet.Cluster, talos, next, form string) {
			t.Helper()
			if c.TalosVersion != talos || c.NextTalos() != next || c.ConfigFormVersion() != form {
				t.Errorf("cluster %s runs %s, wants %s, has the form of %s", c.Name, c.TalosVersion, c.NextTalos(), c.ConfigFormVersion())
			}
		}

		create("before")
		s := d.Open(t)
		c := must(s.Cluster(t.Context(), "before"))(t)
		checkVersions(c, "v1.13.9", "v1.13.9", "v1.13.9")
		c.WantedTalos, c.WantedKubernetes, c.ConfigForm = "v1.14.1", "v1.36.3", "v1.12.0"
		must(0, s.PatchCluster(t.Context(), fleet.Cluster{ID: c.ID}, c))(t)

		run(`UPDATE clusters SET name = $2, endpoint = $3, talos_version = $4, kubernetes_version = $5, config_id = $6,
			schematic_id = $7, vswitch_id = $8, private_network = $9, private_mtu = $10, disk_policy = $11
			WHERE id = $1`, "before", "before", c.Endpoint, c.TalosVersion, "v1.35.2", nil, nil, nil, "10.0.0.0/16", 0, "")
		create("beside")
		db.Close()
		c = must(s.Cluster(t.Context(), "before"))(t)
		if checkVersions(c, "v1.13.9", "v1.14.1", "v1.12.0"); c.KubernetesVersion != "v1.35.2" || c.WantedKubernetes != "v1.36.3" || c.PrivateNetwork == "" {
			t.Errorf("after both wrote it is %+v", c)
		}
		checkVersions(must(s.Cluster(t.Context(), "beside"))(t), "v1.13.9", "v1.13.9", "v1.13.9")
	})
}

// Checks of machine configs are cached by Version, and must not outlive the node's version that they were made for.
func TestAnUpgradeOfANodeChangesTheVersion(t *testing.T) {
	storetest.EachStore(t, func(t *testing.T, s *store.Store) {
		ctx := t.Context()
		node := must(s.AddServer(ctx, fleet.Server{Name: "w-1", Provider: fleet.Manual, AccountID: mustAccount(t, s, "a").ID}))(t)
		for _, step := range []struct {
			talos   string
			changes bool
		}{{"v1.13.9", false}, {"v1.13.9", false}, {"v1.14.1", true}} {
			before := must(s.Version(ctx))(t)
			if err := s.SetNodeVersions(ctx, node.ID, step.talos, "v1.36.1"); err != nil {
				t.Fatal(err)
			}
			if changed := must(s.Version(ctx))(t) != before; changed != step.changes {
				t.Errorf("with %s, changed is %t", step.talos, changed)
			}
		}
	})
}
