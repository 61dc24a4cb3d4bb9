package cli

import (
	"bytes"
	"compress/gzip"
	"crypto/sha256"
	"encoding/hex"
	"io"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"filippo.io/age"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/operation/drill/drilltest"
	"github.com/talos-manager/talos-manager/internal/operation/snapshot"
	"github.com/talos-manager/talos-manager/internal/remote/backup"
	"github.com/talos-manager/talos-manager/internal/serve/app"
	"github.com/talos-manager/talos-manager/internal/serve/httpd"
	"github.com/talos-manager/talos-manager/internal/simulator"
	"github.com/talos-manager/talos-manager/internal/simulator/hetzner"
	"github.com/talos-manager/talos-manager/internal/simulator/world"
)

// drillFixture is a manager with a cluster that is backed up to a directory, and the key that decrypts the backups.
type drillFixture struct {
	app      *app.App
	cluster  fleet.Cluster
	identity *age.X25519Identity
	dir      string // holds all files of the test
	flags    []string
}

func newDrillFixture(t *testing.T) *drillFixture {
	t.Helper()
	ok := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	sim, err := simulator.New(simulator.Options{
		World: world.Options{WallClock: true},
		Cloud: hetzner.CloudOptions{Projects: []hetzner.Project{{Token: hetzner.Token("cli")}}},
	})
	ok(err)
	t.Cleanup(sim.Close)
	a, err := newTestApp(t.Cleanup, sim)
	ok(err)
	server := httptest.NewServer(httpd.WithBrowserSecurity(a.Handler))
	t.Cleanup(server.Close)
	_, token, err := a.Access.NewToken(t.Context(), "admin", "maria", time.Time{})
	ok(err)

	d := &drillFixture{app: a, dir: t.TempDir()}
	d.identity, err = age.GenerateX25519Identity()
	ok(err)
	ok(os.WriteFile(filepath.Join(d.dir, "backups.key"), []byte(d.identity.String()), 0o600))
	d.flags = []string{"--identity", filepath.Join(d.dir, "backups.key"), "--cache-dir", filepath.Join(d.dir, "cache"), "--url", server.URL, "--token", token}
	secrets, err := sharedSecrets()
	ok(err)
	d.cluster, err = a.Store.CreateCluster(t.Context(), fleet.Cluster{Name: "prod", Endpoint: "https://192.0.2.1:6443", Secrets: secrets, TalosVersion: "v1.13.9", KubernetesVersion: "v1.36.3"})
	ok(err)
	_, err = a.Manager.SetBackupPlan(t.Context(), "maria", "prod", fleet.BackupPlan{Destination: d.dir, Recipient: d.identity.Recipient().String()})
	ok(err)
	return d
}

// addBackup stores a backup with a snapshot and a machine config.
func (d *drillFixture) addBackup(t *testing.T, name string, data, config []byte) {
	t.Helper()
	facts, err := snapshot.Inspect(bytes.NewReader(data), int64(len(data)))
	if err != nil {
		t.Fatal(err)
	}
	var sealed bytes.Buffer
	about := []byte(`{"talos": "v1.13.9", "kubernetes": "v1.36.3", "etcd": "3.6.8"}`)
	err = backup.WriteArchive(&sealed, d.identity.Recipient().String(), time.Now(), []backup.File{
		{Name: "about.json", Size: int64(len(about)), Data: bytes.NewReader(about)},
		{Name: "machine-configs/control-plane-1.yaml", Size: int64(len(config)), Data: bytes.NewReader(config)},
		{Name: "etcd.db", Size: int64(len(data)), Data: bytes.NewReader(data)},
	})
	if err == nil {
		err = os.WriteFile(filepath.Join(d.dir, name), sealed.Bytes(), 0o600)
	}
	if err == nil {
		sum := sha256.Sum256(sealed.Bytes())
		err = d.app.Store.AddBackup(t.Context(), fleet.Backup{
			ID: fleet.NewID(), ClusterID: d.cluster.ID, At: time.Now(), Name: name, Destination: d.dir, Revision: facts.Revision, Size: int64(sealed.Len()), Sum: hex.EncodeToString(sum[:]),
		})
	}
	if err != nil {
		t.Fatal(err)
	}
}

// run runs the drill command.
func (d *drillFixture) run(t *testing.T, flags ...string) (code int, stdout, stderr string) {
	t.Helper()
	var outBuf, errBuf bytes.Buffer
	code = Run("v0.9.0", append(append([]string{"cluster", "backup", "drill", "prod"}, d.flags...), flags...), strings.NewReader(""), &outBuf, &errBuf)
	return code, outBuf.String(), errBuf.String()
}

// lastDrill returns the most recent drill that the manager recorded.
func (d *drillFixture) lastDrill(t *testing.T) fleet.Drill {
	t.Helper()
	all, err := d.app.Store.Drills(t.Context(), d.cluster.ID)
	if err != nil {
		t.Fatal(err)
	}
	if len(all) == 0 {
		return fleet.Drill{}
	}
	return all[0]
}

// The drill starts the cluster from its backup with the real programs, and the manager records the result.
func TestADrillBringsAClusterBack(t *testing.T) {
	t.Parallel()
	d := newDrillFixture(t)
	_, at := drilltest.StartRegistry(t)
	etcd, api := drilltest.PushRealImages(t, at)
	d.addBackup(t, "good.tar.age", drilltest.Snapshot(t), drilltest.ControlPlaneConfig(t, etcd, api, drilltest.EncryptionKey()))

	code, out, said := d.run(t)
	if last := d.lastDrill(t); code != 0 || !strings.Contains(out, "2, all decrypted") || last.Result != fleet.DrillPassed || last.Name != "good.tar.age" ||
		last.Nodes != drilltest.Nodes || last.Namespaces != drilltest.Namespaces || last.Secrets != drilltest.Secrets || last.Actor == "" {
		t.Fatalf("it ends with %d, %+v:\n%s\n%s", code, last, out, said)
	}
	t.Logf("%s\n%s", said, out)
	if strings.Contains(out+said, "open sesame") {
		t.Error("it shows a Secret")
	}
	if left, err := os.ReadDir(filepath.Join(d.dir, "cache")); err != nil || len(left) != 2 { // images and a lock
		t.Errorf("it leaves %v, %v", left, err)
	}
}

// Each problem is reported with a hint. It only counts as a failed drill if the backup is at fault.
func TestADrillSaysWhatStopsIt(t *testing.T) {
	t.Parallel()
	d := newDrillFixture(t)
	data, config := drilltest.Snapshot(t), drilltest.ControlPlaneConfig(t, "127.0.0.1:1/etcd:v3.6.8", "127.0.0.1:1/kube-apiserver:v1.36.3", drilltest.EncryptionKey())
	packed, err := os.Open("../operation/snapshot/testdata/etcd-3.4.db.gz")
	if err != nil {
		t.Fatal(err)
	}
	defer packed.Close()
	unpacked, err := gzip.NewReader(packed)
	if err != nil {
		t.Fatal(err)
	}
	foreign, err := io.ReadAll(unpacked)
	if err != nil {
		t.Fatal(err)
	}
	other := filepath.Join(d.dir, "other.key")
	who, err := age.GenerateX25519Identity()
	if err == nil {
		err = os.WriteFile(other, []byte(who.String()), 0o600)
	}
	if err != nil {
		t.Fatal(err)
	}

	says := func(why string, want int, result fleet.DrillResult, words []string, flags ...string) {
		t.Helper()
		before := d.lastDrill(t)
		code, out, said := d.run(t, flags...)
		last := d.lastDrill(t)
		if last.ID == before.ID {
			last = fleet.Drill{}
		}
		if code != want || last.Result != result {
			t.Errorf("%s: it ends with %d and the result %q:\n%s", why, code, last.Result, said)
		}
		if out != "" {
			t.Errorf("%s: it answers as if there were a result to read:\n%s", why, out)
		}
		for _, w := range words {
			if !strings.Contains(said, w) {
				t.Errorf("%s: it does not say %q:\n%s", why, w, said)
			}
		}
	}
	says("no backup", 4, "", []string{"has no backup yet", "cluster backup create prod"})
	d.addBackup(t, "good.tar.age", data, config)
	says("no registry", 8, fleet.DrillNotStarted, []string{"good.tar.age is intact", "not started: cannot pull 127.0.0.1:1/etcd:v3.6.8", "check that this machine can reach the registry"})
	says("another key", 6, "", []string{"this key cannot decrypt the backup"}, "--identity", other)
	says("no key", 3, "", []string{"pass the key file from age-keygen"}, "--identity", "nowhere.key")
	says("a folder that cannot be", 1, "", []string{"not a directory"}, "--cache-dir", filepath.Join(other, "x"))

	d.addBackup(t, "foreign.tar.age", foreign, config)
	says("a snapshot of another cluster", 3, fleet.DrillFailed, []string{"belong to different clusters", "cluster backup create prod"})
	if err := os.Truncate(filepath.Join(d.dir, "good.tar.age"), 1000); err != nil {
		t.Fatal(err)
	}
	says("a backup that was cut short", 3, fleet.DrillFailed, []string{"checksum mismatch: SHA-256"}, "--backup", "good.tar.age")
	if err := os.Remove(filepath.Join(d.dir, "good.tar.age")); err != nil {
		t.Fatal(err)
	}
	says("a backup that somebody deleted", 4, fleet.DrillFailed, []string{"good.tar.age is no longer in", "use another backup"}, "--backup", "good.tar.age")
}

// A manager that was rebuilt from files has the backup plan, but no records of the backups.
func TestBackupsWithoutRecordsAreFoundAtTheDestination(t *testing.T) {
	t.Parallel()
	d := newDrillFixture(t)
	const ours, others = "prod-20260102T030405Z-abcde.tar.age", "prod-eu-20260102T030405Z-abcde.tar.age"
	d.addBackup(t, "recorded.tar.age", drilltest.Snapshot(t), []byte("version: v1alpha1"))
	for _, name := range []string{ours, others, ours + ".partial"} {
		if err := os.Link(filepath.Join(d.dir, "recorded.tar.age"), filepath.Join(d.dir, name)); err != nil {
			t.Fatal(err)
		}
	}
	identity, manager := d.flags[:2], d.flags[4:]
	run := func(wantCode int, args ...string) string {
		t.Helper()
		var out bytes.Buffer
		args = slices.Concat([]string{"cluster", "backup"}, args, manager)
		if code := Run("v0.9.0", args, strings.NewReader(""), &out, &out); code != wantCode {
			t.Fatalf("%v exited with %d, want %d:\n%s", args, code, wantCode, &out)
		}
		return out.String()
	}

	if out := run(0, "list", "prod", "-o", "json"); strings.Count(out, ".tar.age") != 2 || !strings.Contains(out, ours) {
		t.Errorf("want the recorded backup and %s:\n%s", ours, out)
	}
	run(0, append([]string{"get", "prod", "--backup", ours, "-d", filepath.Join(d.dir, "got")}, identity...)...)
	run(0, append([]string{"check", "prod", "--backup", ours}, identity...)...)
	if out := run(2, "check", "prod", "--backup", ours); !strings.Contains(out, "--identity") {
		t.Errorf("a check without a checksum must ask for the key:\n%s", out)
	}
}
