package rails_test

import (
	"encoding/json"
	"errors"
	"flag"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/manage"
	"github.com/talos-manager/talos-manager/internal/manage/managetest"
	"github.com/talos-manager/talos-manager/internal/serve/app"
	"github.com/talos-manager/talos-manager/internal/store"
	"github.com/talos-manager/talos-manager/internal/store/storetest"
)

var update = flag.Bool("update", false, "write the golden file")

func plainTexts(t *testing.T) (texts map[string]map[string]map[string]string) {
	must(t, json.Unmarshal(ok(os.ReadFile("testdata/expect.json"))(t), &texts))
	return texts
}

// wantImported checks the records of an import of the test data, and that a second import adds nothing.
func wantImported(t *testing.T, l *lab) {
	t.Helper()
	if *update {
		must(t, os.WriteFile("testdata/fleet.golden", []byte(l.export(t)), 0o644))
	}
	if got := l.export(t); got != string(ok(os.ReadFile("testdata/fleet.golden"))(t)) {
		t.Errorf("the export differs from testdata/fleet.golden:\n%s", got)
	}

	ctx, plain := t.Context(), plainTexts(t)
	var before store.Version
	l.withManager(t, func(a *app.App) {
		for secret, want := range map[string]string{
			ok(a.Store.Account(ctx, "hetzner-robot"))(t).Password:     plain["api_keys"]["1"]["secret"],
			ok(a.Store.Account(ctx, "hetzner-cloud"))(t).Token:        plain["api_keys"]["2"]["secret"],
			string(ok(a.Store.Cluster(ctx, "production"))(t).Secrets): plain["clusters"]["1"]["secrets"],
			string(ok(a.Store.Cluster(ctx, "staging"))(t).Secrets):    plain["clusters"]["2"]["secrets"], // with the key of SHA-1
		} {
			if secret != want {
				t.Errorf("got the secret %.30q, want %.30q", secret, want)
			}
		}
		if servers := ok(a.Store.Servers(ctx, store.ServerFilter{}))(t); len(servers) != 9 {
			t.Errorf("%d servers", len(servers))
		}
		for name, want := range map[string]string{"production": "yes", "staging": ""} {
			if got := ok(a.Store.Setting(ctx, manage.RanElsewhereKey(ok(a.Store.Cluster(ctx, name))(t))))(t); got != want {
				t.Errorf("cluster %s ran before: %q", name, got)
			}
		}
		if parts := ok(a.Store.FileParts(ctx, ""))(t); len(parts) > 0 {
			t.Errorf("apply --prune would remove what was imported: %v", parts)
		}

		for name, want := range map[string][]string{
			"worker-1": {
				"hostname: worker-1", "vlanId: 4000", "10.0.1.1/21", "/var/openebs/local", "!advertisedSubnets", "wwid: eui.35434730571000010025384700000021",
				"md-uuid-b1f4c2a7:5d3e91c8:6a0f2e7d:9c4b8a15", "password: throw-away-registry-password",
			},
			"control-plane-1": {"type: controlplane", "advertisedSubnets", "!/var/openebs/local"},
			"arm-worker-3":    {"hostname: worker-3", "kubespan:", "!vlanId"},
		} {
			wantTexts(t, string(ok(a.Manager.Renderer.MachineConfig(ctx, ok(a.Store.Server(ctx, name))(t)))(t).YAML), want...)
		}
		before = ok(a.Store.Version(ctx))(t)
	})

	again := ok(l.run(t, false))(t)
	l.withManager(t, func(a *app.App) {
		if after := ok(a.Store.Version(ctx))(t); after != before || len(again.Plan.Changes) > 0 {
			t.Errorf("the second import changes %v; version %v, then %v", again.Plan.Changes, before, after)
		}
	})
}

func wantRailsRefused(t *testing.T, l *lab) {
	t.Helper()
	_, err := l.start(t)
	managetest.AssertRefused(t, "serve", err, fleet.Refused, "belongs to the Rails version of Talos Manager", "talos-manager import rails --dry-run")
}

func TestTheSQLiteFileIsImported(t *testing.T) {
	t.Parallel()
	file := railsFile(t)
	l := newLab(t, "")
	l.env["DATA_DIR"], l.env["DB_ADAPTER"] = filepath.Dir(file), "sqlite" // the application's old volume

	wantRailsRefused(t, l)
	dry := ok(l.run(t, true))(t)
	if files := ok(os.ReadDir(l.env["DATA_DIR"]))(t); len(files) != 1 {
		t.Errorf("serve and the dry run have left %v", files)
	}

	r := ok(l.run(t, false))(t)
	if text := string(ok(json.Marshal(r))(t)); len(r.Plan.Changes) != 18 || len(dry.Plan.Changes) != 18 || strings.Contains(text, "hrow") {
		t.Errorf("%d changes in the dry run; the result has other changes, or a secret: %s", len(dry.Plan.Changes), text)
	}
	wantNotes(t, r, "server staging-worker-1 is left unassigned: it has no machine config")
	wantImported(t, l)
	if string(ok(os.ReadFile(file))(t)) != string(ok(os.ReadFile("testdata/production.sqlite3"))(t)) {
		t.Error("the old database has changed")
	}
}

func TestThePostgresIsImportedBesideItsTables(t *testing.T) {
	t.Parallel()
	url := storetest.UnmigratedPostgres(t).Options.DatabaseURL
	execPostgres(t, url, string(ok(os.ReadFile("testdata/postgres.sql"))(t)))
	execPostgres(t, url, `CREATE TABLE schema_versions (version BIGINT PRIMARY KEY, name TEXT NOT NULL, applied_at BIGINT NOT NULL)`) // of an earlier try
	contents := func(schemas string) string {
		return execPostgres(t, url, `SELECT md5(string_agg(nspname || schema_to_xml(nspname, true, false, '')::text, '')) FROM pg_namespace WHERE nspname ~ '`+schemas+`'`)
	}
	l := newLab(t, "")
	l.env["DATABASE_URL"], l.env["DATA_DIR"] = url+"&pool=5&schema_search_path=public", t.TempDir()
	must(t, os.WriteFile(filepath.Join(l.env["DATA_DIR"], "database.json"), []byte(`{"id": "of a first try with SQLite", "clusters": 1}`), 0o600))
	before := contents("public|talos")

	wantRailsRefused(t, l) // without SEAL_KEY
	ok(l.run(t, true))(t)
	_, err := l.run(t, false)
	managetest.AssertRefused(t, "import", err, fleet.Invalid, "SEAL_KEY", "openssl rand")
	l.env["SEAL_KEY"] = strings.Repeat("ab", 32)
	wantRailsRefused(t, l)
	if _, err := store.Open(t.Context(), store.Options{DatabaseURL: url, Box: storetest.SealBox(t), RequireEmpty: true}); !errors.Is(err, store.ErrRailsDatabase) {
		t.Errorf("a restore gets %v", err)
	}
	if contents("public|talos") != before {
		t.Fatal("the database has changed before the import")
	}

	ok(l.run(t, false))(t)
	execPostgres(t, url, `ALTER SCHEMA talos_manager_imported RENAME TO talos_manager_importing`) // as if it had been killed
	wantRailsRefused(t, l)
	ok(l.run(t, false))(t)
	wantImported(t, l)
	if dry := ok(l.run(t, true))(t); len(dry.Plan.Changes) > 0 || contents("public") != before {
		t.Errorf("the old tables have changed, or a dry run would import %v again", dry.Plan.Changes)
	}

	execPostgres(t, url, `DROP SCHEMA public CASCADE; CREATE SCHEMA public`)
	wantTexts(t, l.export(t), "name: production")
}

func TestAnImportBehindAPoolerWritesNothing(t *testing.T) {
	t.Parallel()
	url := storetest.StartPooler(t, storetest.DedicatedServer(t), 1)
	execPostgres(t, url, string(ok(os.ReadFile("testdata/postgres.sql"))(t))+"; RESET search_path")
	l := newLab(t, "")
	l.env["DATABASE_URL"] = url

	_, err := l.run(t, false)
	managetest.AssertRefused(t, "import", err, fleet.Refused, "behind a connection pooler", "directly at Postgres")
	wantRailsRefused(t, l)
}

func TestAWrongKeyOrFileIsCalledThat(t *testing.T) {
	t.Parallel()
	file, cut := railsFile(t), railsFile(t)
	must(t, os.Truncate(cut, 9000))
	for _, tc := range []struct{ why, variable, value, from, text, hint string }{
		{"another key", "AR_ENCRYPTION_PRIMARY_KEY", "HQQyL1NabdawSL7q6OIhBXzs9wMNYnkV", file, "wrong key", "to the Rails application's values"},
		{"another salt", "AR_ENCRYPTION_KEY_DERIVATION_SALT", "x", file, "wrong key", "to the Rails application's values"},
		{"no salt", "AR_ENCRYPTION_KEY_DERIVATION_SALT", "", file, "AR_ENCRYPTION_KEY_DERIVATION_SALT is not set", "to the Rails application's values"},
		{"no source", "", "", "", "not found in DATABASE_URL or storage/", "--from"},
		{"no such file", "", "", "testdata/none", "no such file", "--from"},
		{"a dump", "", "", "testdata/postgres.sql", "not a SQLite database", "load it into Postgres"},
		{"our own database", "", "", filepath.Join(storetest.DataDir(t), store.FileName), "has no tables from the Rails version of Talos Manager", "--from"},
		{"half a copy", "", "", cut, "malformed", "copy the file again"},
	} {
		l := newLab(t, tc.from)
		l.env[tc.variable] = tc.value
		_, err := l.run(t, false)
		managetest.AssertRefused(t, tc.why, err, fleet.Invalid, tc.text, tc.hint)
	}
}

func TestOddRowsAreImportedOrExplained(t *testing.T) {
	t.Parallel()
	l := newLab(t, railsFile(t,
		`UPDATE clusters SET secrets = '`+plainTexts(t)["clusters"]["2"]["secrets"]+`' WHERE id = 2`, // before encryption
		`INSERT INTO clusters (id, name, endpoint, secrets, created_at, updated_at) VALUES
			(3, 'short-tag', 'https://a.example.com:6443', '{"p":"v7GS","h":{"iv":"JSzPeJeG4kFrN0+C","at":"75Qk"}}', '', ''),
			(4, 'broken', 'https://b.example.com:6443', 'cluster: 7', '', '')`,
		`UPDATE talos_image_factory_settings SET version = 'v1.14.1'`,
		`UPDATE talos_image_factory_schematics SET name = 'Cloud (gVisor)' WHERE id = 2`,
		`UPDATE configs SET name = 'Staging, alt' WHERE id = 3`,
		`UPDATE configs SET patch = 'machine:
  env: {PROMPT: "${USER} on ${public_ip}"}
---
apiVersion: v1alpha1
kind: KmsgLogConfig
name: remote
url: tcp://192.0.2.7:5044/' WHERE id = 2`,
		`UPDATE machine_configs SET config_id = 1 WHERE server_id = 50111002`, // ${vlan} has no value in the Cloud
		`UPDATE machine_configs SET private_ip = '10.0.0.1' WHERE server_id = 50111003`,
		`UPDATE machine_configs SET ephemeral_disk_identifier = 'wwid:0x5000cca29ad1f3c3' WHERE server_id = 2100031`,
		`INSERT INTO machine_configs (id, config_id, server_id, hostname, private_ip, created_at, updated_at) VALUES (90, 2, 2100021, 'worker-9', '10.0.1.9', '', '')`,
		`UPDATE servers SET name = 'cp-2', bootstrap_disk_wwid = '0x5000cca29ad1f3c9' WHERE id = 2100012`,
		`UPDATE servers SET cluster_id = NULL WHERE id = 2100013`,
		`INSERT INTO label_and_taint_rules (id, match, labels, created_at, updated_at) VALUES (3, 'role=db', 'a=b', '', '')`,
	))
	l.env["AR_ENCRYPTION_PRIMARY_KEY"] += "\r" // from a file that Windows saved

	wantNotes(t, ok(l.run(t, false))(t),
		"cluster short-tag is not imported: its secrets cannot be decrypted",
		"cluster broken is not imported: ",
		`schematic "Cloud (gVisor)" is renamed to cloud-gvisor`,
		"config staging-alt: patch all is migrated for Talos v1.14.1; this now belongs in a schematic: cpufreq.default_governor=performance",
		"config cloud: patch all-documents is disabled",
		"server worker-2 is only a draft, and its node is not adopted: its machine config is rejected: ",
		"server database-1: its EPHEMERAL disk is now wwid:naa.5000cca29ad1f3c3",
		"server worker-1 has 2 machine configs",
		"server control-plane-3 is left unassigned: it has a machine config, but its cluster no longer exists",
		`the rule for "role=db" is not imported`,
		"server arm-worker-3 gets no private address",
	)
	l.withManager(t, func(a *app.App) {
		ctx := t.Context()
		render := func(name string) string {
			return string(ok(a.Manager.Renderer.MachineConfig(ctx, ok(a.Store.Server(ctx, name))(t)))(t).YAML)
		}
		wantTexts(t, render("cp-2"), "type: worker", "hostname: control-plane-2", "wwid: naa.5000cca29ad1f3c9")
		wantTexts(t, render("arm-worker-3"), "PROMPT: ${USER} on 198.51.100.23", "!KmsgLogConfig", "!hostname: worker-3")
		wantTexts(t, render("worker-1"), "hostname: worker-1")

		ok(a.Manager.Assign(ctx, "test", "staging-worker-1", client.AssignmentChange{Cluster: new("staging"), Config: new("staging-alt")}))(t)
		wantTexts(t, render("staging-worker-1"), "kind: HostnameConfig", "throw-away-registry-password")
	})
}

func TestServersWaitForTheirSchematic(t *testing.T) {
	t.Parallel()
	file := railsFile(t, `UPDATE talos_image_factory_schematics SET body = replace(body, 'systemExtensions', 'misspelt') WHERE id = 2`)
	l := newLab(t, file)
	wantNotes(t, ok(l.run(t, false))(t), `schematic "cloud" is not imported`, `server worker-2 is not imported: no schematic "cloud"`)

	execSQLite(t, file, `UPDATE talos_image_factory_schematics SET body = replace(body, 'misspelt', 'systemExtensions')`)
	ok(l.run(t, false))(t)
	wantImported(t, l)
}

func TestAReleaseWithCredentialsInVariablesIsImported(t *testing.T) {
	t.Parallel()
	l := newLab(t, railsFile(t,
		`UPDATE servers SET api_key_id = 0, talos_image_factory_schematic_id = NULL`,
		`DROP TABLE api_keys`, `DROP TABLE label_and_taint_rules`, `DROP TABLE talos_image_factory_settings`, `DROP TABLE talos_image_factory_schematics`,
		`ALTER TABLE servers DROP COLUMN bootstrap_disk_wwid`,
	))
	l.env["HETZNER_WEBSERVICE_USER"], l.env["HETZNER_WEBSERVICE_PASSWORD"] = "#ws+old", "secret"

	wantNotes(t, ok(l.run(t, false))(t), "server worker-2 is not imported: there are no credentials for its account")
	wantTexts(t, l.export(t), "name: hetzner-robot\n", "!hetzner-robot-2", "name: database-1", "talosVersion: v1.10.4")
}

func TestAnImportLeavesWhatIsHere(t *testing.T) {
	t.Parallel()
	file := railsFile(t)
	l, ctx := newLab(t, file), t.Context()
	l.env["HETZNER_WEBSERVICE_USER"], l.env["HETZNER_WEBSERVICE_PASSWORD"] = "#ws+Xk4TnR9b", "revoked"
	l.options.QuickSecrets = true
	l.withManager(t, func(a *app.App) {
		ok(a.Files.Apply(ctx, "test", client.FleetFiles{Files: []client.File{{Name: "a.yaml", Text: `
{kind: Config, name: dedicated, kubeSpan: true}
---
{kind: Cluster, name: staging, endpoint: "https://other.example.com:6443"}
---
{kind: Rule, name: worker, match: work, labels: {a: b}}`}}}))(t)
	})

	wantNotes(t, ok(l.run(t, false))(t),
		`config "dedicated" is renamed to dedicated-2`,
		"cluster staging is not imported: another cluster has that name",
		"the nodes of cluster production are not adopted, because rule worker would change them immediately",
	)
	l.withManager(t, func(a *app.App) {
		if got := ok(a.Store.Account(ctx, "hetzner-robot"))(t).Password; got != plainTexts(t)["api_keys"]["1"]["secret"] {
			t.Errorf("the password is %q, not the one that the application used", got)
		}
		ok(a.Manager.Assign(ctx, "test", "worker-2", client.AssignmentChange{Config: new("dedicated")}))(t)
	})
	before := l.export(t)
	wantTexts(t, before, "config: dedicated-2", "name: worker-2\nmatch: worker", "https://other.example.com:6443")

	ok(l.run(t, false))(t)
	if after := l.export(t); after != before {
		t.Errorf("the second import has changed the records:\n%s", after)
	}

	execSQLite(t, file, `INSERT INTO machine_configs (id, config_id, server_id, hostname, private_ip, created_at, updated_at) VALUES (90, 1, 2100099, 'worker-9', '10.0.1.9', '', '')`,
		`UPDATE servers SET cluster_id = 1 WHERE id = 2100099`)
	if changes := ok(l.run(t, false))(t).Plan.Changes; len(changes) != 1 || changes[0].Name != "hetzner-robot/2100099" {
		t.Errorf("a server that the application has configured since: %+v", changes)
	}
}
