package app_test

import (
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"testing"

	"filippo.io/age"
	"github.com/emersion/go-smtp"
	"github.com/google/go-containerregistry/pkg/crane"
	"github.com/google/go-containerregistry/pkg/name"
	"github.com/google/go-containerregistry/pkg/v1/remote"
	"github.com/google/go-containerregistry/pkg/v1/validate"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/base/tier"
	"github.com/talos-manager/talos-manager/internal/simulator/bucket"
	"github.com/talos-manager/talos-manager/internal/simulator/hetzner"
	"github.com/talos-manager/talos-manager/internal/simulator/registry"
	"github.com/talos-manager/talos-manager/internal/simulator/world"
)

// The manager runs against registries, storage, providers and a mail server that are as strict as the real ones.
func TestTheManagerWorksWithStrictServices(t *testing.T) {
	tier.Integration(t, tier.Slow)
	t.Parallel()
	images := registry.New(registry.Options{})
	t.Cleanup(images.Close)
	box, mailServer := startMailServer(t)
	l := newLab(t, map[string]string{
		"MIRROR_LISTEN": "127.0.0.1:0", "MIRROR_REGISTRIES": "registry.k8s.io=" + images.Front.URL,
		"MAIL_SERVER": "smtp://" + mailServer, "MAIL_FROM": `"Manager, Talos" <tm@example.com>`,
	})
	l.addAccounts()
	run := func(name string, test func(*lab)) {
		t.Run(name, func(t *testing.T) {
			sub := *l
			sub.T = t
			test(&sub)
		})
	}

	run("the mirror gives images and referrers of a registry that redirects", func(l *lab) { l.pullThroughMirror(images) })
	run("mail reaches a name with a comma", func(l *lab) { l.mailToNamedRecipients(box) })
	run("a schematic with both settings of Secure Boot is installed", (*lab).installWithSecureBoot)
	run("a Cloud server without IPv4 comes up at its own address", (*lab).installWithoutIPv4)
	run("backups go into a locked bucket", (*lab).backUpToLockedBucket)
	run("a hundred vSwitches fail no sync", (*lab).syncManyVSwitches)
	run("pages that move make no server missing", (*lab).syncWhilePagesShift)
}

func (l *lab) pullThroughMirror(images *registry.Registry) {
	image, err := images.Push("pause:3.10", nil, "")
	l.must(err)
	signature, err := images.Push("pause:signature", image, "application/vnd.dev.sigstore.bundle.v0.3+json")
	l.must(err)
	mirror := httptest.NewServer(l.app.Mirror)
	defer mirror.Close()
	repository := mirror.Listener.Addr().String() + "/registry.k8s.io/pause"

	pulled, err := crane.Pull(repository + ":3.10")
	l.must(err)
	l.must(validate.Image(pulled, validate.Fast))

	subject, err := name.NewDigest(repository + "@" + image.Digest.String())
	l.must(err)
	referrers, err := remote.Referrers(subject)
	l.must(err)
	index, err := referrers.IndexManifest()
	if err != nil || len(index.Manifests) != 1 || index.Manifests[0].Digest != signature.Digest {
		l.Errorf("the referrers are %+v, %v", index, err)
	}
}

func (l *lab) mailToNamedRecipients(box *mailbox) {
	_, err := l.AddNotifier(l.Context(), client.NewNotifier{
		Name: "people", Kind: "email", Address: `"Doe, Anna" <anna@example.com>, ben@example.com (on call, nights), Ops: cleo@example.com, dan@example.com;`,
	})
	l.must(err)
	l.must(l.RemoveNotifier(l.Context(), "people"))
	box.mu.Lock()
	defer box.mu.Unlock()
	if got := strings.Join(box.to, " "); got != "anna@example.com ben@example.com cleo@example.com dan@example.com" {
		l.Errorf("the test message went to %s", got)
	}

	_, err = l.AddNotifier(l.Context(), client.NewNotifier{Name: "nobody", Kind: "email", Address: "Ops: ;"})
	if err == nil || !strings.Contains(err.Error(), "invalid email addresses") {
		l.Errorf("an empty group: %v", err)
	}
}

func (l *lab) installWithSecureBoot() {
	ctx := l.Context()
	made, err := l.CreateSchematic(ctx, client.NewSchematic{Name: "secure", YAML: "customization: {secureboot: {includeWellKnownCertificates: true, enrollKeys: force}}"})
	l.must(err)
	if made.FactoryID != "51e6baa0e88e8c3517231638007ba433f3fdde58a21c303221928f4cd7796036" { // by pkg/schematic of image-factory v1.5.0
		l.Fatalf("its id is %s", made.FactoryID)
	}

	plane, err := l.Server(ctx, "cp-1")
	l.must(err)
	_, err = l.CreateCluster(ctx, client.NewCluster{Name: "prod", Endpoint: "https://" + plane.IPv4 + ":6443", Schematic: "secure"})
	l.must(err)
	_, err = l.AssignServer(ctx, "cp-1", client.AssignmentChange{Cluster: new("prod"), Role: new(client.ControlPlane)})
	l.must(err)
	l.install("cp-1", client.InstallOptions{})
}

// The Cloud's rescue system has the address ::2, while the manager expects an installed system at ::1.
func (l *lab) installWithoutIPv4() {
	m := l.sim.AddCloud(l.cloud, "worker-6")
	m.CutPower()
	m.IPv4 = netip.Addr{}
	m.PowerOn()
	_, err := l.SyncAccount(l.Context(), "cloud")
	l.must(err)
	_, err = l.AssignServer(l.Context(), m.Name, client.AssignmentChange{Cluster: new("prod"), Role: new(client.Worker)})
	l.must(err)

	l.install(m.Name, client.InstallOptions{StaticNetwork: true})
	meta, err := world.ReadMeta(m.Disks[0])
	if want := m.Addresses()[0].String() + "/64"; err != nil || !strings.Contains(meta[world.MetaNetworkConfig], want) {
		l.Errorf("META has no %s: %v, %v", want, meta, err)
	}
}

func (l *lab) backUpToLockedBucket() {
	locked, err := bucket.New()
	l.must(err)
	storage := httptest.NewServer(locked)
	defer storage.Close()
	key, err := age.GenerateX25519Identity()
	l.must(err)
	plan := client.BackupPlan{To: storage.URL + "/" + bucket.Name, Region: "eu", KeyID: "id", Secret: "secret", Recipient: key.Recipient().String(), Keep: 1}

	for _, c := range []struct {
		why           string
		refuseDeletes bool
		want          int
	}{
		{"the first backup", false, 1},
		{"the bucket keeps the old one, so it stays listed", true, 2},
		{"the retention has ended", false, 1},
	} {
		locked.RefuseDeletes.Store(c.refuseDeletes)
		_, err := l.SetBackupPlan(l.Context(), "prod", plan)
		l.must(err)
		var op client.Operation
		l.must(json.Unmarshal(l.rawRequest("POST", "/api/v1/clusters/prod/backup", struct{}{}), &op))
		_, err = l.WaitOperation(l.Context(), op.ID, func(client.Event) {})
		l.must(err)

		all, err := l.Backups(l.Context(), "prod")
		if err != nil || len(all.Items) != c.want {
			l.Fatalf("%s: there are %+v, %v", c.why, all.Items, err)
		}
		for _, b := range all.Items {
			l.must(l.ReadBackup(l.Context(), "prod", b.ID, io.Discard))
		}
	}
}

// postToRobot calls Robot as a customer and returns the ID in the response.
func (l *lab) postToRobot(path, form string) int {
	l.Helper()
	r := httptest.NewRequest(http.MethodPost, path, strings.NewReader(form))
	r.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	r.SetBasicAuth(robotUser, robotPass)
	w := httptest.NewRecorder()
	l.sim.Robot.ServeHTTP(w, r)
	var made struct{ ID int }
	if w.Code >= 300 || w.Body.Len() > 0 && json.Unmarshal(w.Body.Bytes(), &made) != nil {
		l.Fatalf("%s: %d %s", path, w.Code, w.Body)
	}
	return made.ID
}

func (l *lab) syncManyVSwitches() {
	member := l.sim.AddDedicated(robotUser, "member")
	last := 0
	for i := range 99 { // Robot allows 100 changes per hour
		last = l.postToRobot("/vswitch", fmt.Sprintf("name=lan-%d&vlan=4000", i))
	}
	l.postToRobot(fmt.Sprintf("/vswitch/%d/server", last), fmt.Sprintf("server[]=%d", member.Number))
	check := func(name string) {
		l.Helper()
		l.sim.AddDedicated(robotUser, name)
		synced, err := l.SyncAccount(l.Context(), "robot")
		if err != nil || !slices.Contains(synced.Added, name) {
			l.Fatalf("%s: %+v, %v", name, synced, err)
		}
		s, err := l.Server(l.Context(), "member")
		if err != nil || s.VSwitch == nil || s.VSwitch.Name != "lan-98" {
			l.Fatalf("%s: the member is in %+v, %v", name, s.VSwitch, err)
		}
	}

	for i := range 6 {
		check(fmt.Sprintf("sync-%d", i))
	}
	if calls := l.sim.Robot.CallCounts(robotUser)["GET /vswitch"].Calls; calls > 260 {
		l.Errorf("syncs took %d of 500 calls: too few are left for moves", calls)
	}
	l.sim.Robot.Inject(hetzner.Fault{Path: "/vswitch", Status: http.StatusForbidden, Code: "RATE_LIMIT_EXCEEDED"})
	check("after-another-program-used-the-calls")
}

func (l *lab) syncWhilePagesShift() {
	add := func(number int64) *world.Machine {
		return l.sim.World.AddMachine(world.Spec{Kind: world.Cloud, Number: number, Name: fmt.Sprint("auto-", number), Project: l.cloud, Product: "cx23", Location: "fsn1"})
	}
	var machines []*world.Machine
	for i := range int64(100) {
		machines = append(machines, add(5_000_000+i))
	}
	_, err := l.SyncAccount(l.Context(), "cloud")
	l.must(err)

	next, gone := int64(0), []string{}
	remove := func() {
		l.sim.World.RemoveMachine(machines[len(gone)])
		gone = append(gone, machines[len(gone)].Name)
	}
	for _, c := range []struct {
		why    string
		change func()
	}{
		{"servers are deleted", remove},
		{"servers are replaced", func() { remove(); next++; add(6_000_000 + next) }},
		{"older servers come from another project", func() { next++; add(next) }},
	} {
		var mu sync.Mutex
		l.sim.Cloud.Inject(hetzner.Fault{Path: "/servers", Times: 3, BeforeSend: func() { mu.Lock(); defer mu.Unlock(); c.change() }})
		synced, err := l.SyncAccount(l.Context(), "cloud")
		l.sim.Cloud.ClearFaults()
		mu.Lock()
		if living := slices.DeleteFunc(synced.Missing, func(name string) bool { return slices.Contains(gone, name) }); err != nil || len(living) > 0 {
			l.Errorf("%s: %v count as missing, %v", c.why, living, err)
		}
		mu.Unlock()
	}

	_, err = l.SyncAccount(l.Context(), "cloud")
	l.must(err)
	for _, name := range gone {
		if s, err := l.Server(l.Context(), name); err != nil || s.MissingSince.IsZero() {
			l.Errorf("%s was deleted and is not missing: %v", name, err)
		}
	}
}

// mailbox is an SMTP backend that records the recipients.
type mailbox struct {
	mu sync.Mutex
	to []string
}

func startMailServer(t *testing.T) (box *mailbox, address string) {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	box = &mailbox{}
	server := smtp.NewServer(box)
	go server.Serve(l)
	t.Cleanup(func() { server.Close() })
	return box, l.Addr().String()
}

func (m *mailbox) NewSession(*smtp.Conn) (smtp.Session, error) { return m, nil }
func (m *mailbox) Reset()                                      {}
func (m *mailbox) Logout() error                               { return nil }
func (m *mailbox) Mail(string, *smtp.MailOptions) error        { return nil }

func (m *mailbox) Rcpt(to string, _ *smtp.RcptOptions) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.to = append(m.to, to)
	return nil
}

func (m *mailbox) Data(r io.Reader) error {
	_, err := io.Copy(io.Discard, r)
	return err
}
