package app

import (
	"context"
	"errors"
	"log/slog"
	"net"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/siderolabs/kms-client/api/kms"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/status"

	"github.com/talos-manager/talos-manager/internal/base/tier"
	"github.com/talos-manager/talos-manager/internal/fleet"
	diskkeys "github.com/talos-manager/talos-manager/internal/serve/kms"
	"github.com/talos-manager/talos-manager/internal/store"
	"github.com/talos-manager/talos-manager/internal/store/seal"
)

// Talos' own client seals a passphrase and unseals it at the next boot. That also works while the database is down, but not for
// unknown servers.
func TestEncryptedDisksOpenForKnownServersOnly(t *testing.T) {
	tier.Integration(t, tier.Slow)
	t.Parallel()
	const uuid = "4c4c4544-0042-3510-8050-b4c04f384833"
	ctx := t.Context()
	db, err := store.Open(ctx, store.Options{DataDir: t.TempDir(), Box: seal.NewBox(seal.NewKey())})
	if err != nil {
		t.Fatal(err)
	}
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	a := &App{Store: db, Settings: Settings{KMSMaxCacheAge: time.Hour}, log: slog.New(slog.DiscardHandler)}
	s, options, err := a.newKMSServer(ctx)
	if err != nil {
		t.Fatal(err)
	}
	go func() { _ = s.Serve(ctx, l, options...) }()

	conn, err := grpc.NewClient(l.Addr().String(), grpc.WithTransportCredentials(insecure.NewCredentials()))
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	c := kms.NewKMSServiceClient(conn)
	passphrase := []byte("0123456789abcdef0123456789abcdef")
	seals := func(uuid string) (*kms.Response, error) {
		return c.Seal(ctx, &kms.Request{NodeUuid: uuid, Data: passphrase})
	}
	if _, err := seals(uuid); status.Code(err) != codes.PermissionDenied {
		t.Errorf("a stranger gets %v", err)
	}

	node := addEncryptedServer(ctx, t, db, uuid, "203.0.113.7")
	if _, err := seals(uuid); status.Code(err) != codes.PermissionDenied || !strings.Contains(err.Error(), "127.0.0.1 is not an address") {
		t.Errorf("from another address it gets %v", err)
	}
	if err := db.AllowDiskUnlock(ctx, node.ID, time.Now().Add(time.Minute)); err != nil {
		t.Fatal(err)
	}
	sealed, err := seals(strings.ToUpper(uuid))
	if err != nil {
		t.Fatal(err)
	}
	if strings.Contains(string(sealed.GetData()), string(passphrase)) {
		t.Error("it is not encrypted")
	}
	other := addEncryptedServer(ctx, t, db, "4c4c4544-0042-3510-8050-b4c04f384834", "127.0.0.1")
	if _, err := c.Unseal(ctx, &kms.Request{NodeUuid: other.Facts.UUID, Data: sealed.GetData()}); status.Code(err) != codes.InvalidArgument {
		t.Errorf("the disk of one server opens for another: %v", err)
	}
	events, err := db.Events(ctx, store.EventFilter{Subject: "server", Limit: 10})
	if err != nil || len(events) != 3 {
		t.Errorf("there are %d events: %+v, %v", len(events), events, err)
	}

	if err := db.Close(); err != nil { // simulate a database outage
		t.Fatal(err)
	}
	open, err := c.Unseal(ctx, &kms.Request{NodeUuid: uuid, Data: sealed.GetData()})
	if err != nil || string(open.GetData()) != string(passphrase) {
		t.Errorf("it opens with %q, %v", open.GetData(), err)
	}
}

// With kms-offline 0, every request queries the database.
func TestDisksUnlockWithoutAnOfflineCache(t *testing.T) {
	t.Parallel()
	const uuid = "4c4c4544-0042-3510-8050-b4c04f384833"
	synctest.Test(t, func(t *testing.T) {
		known := &fakeKMSRecords{all: []diskkeys.Machine{{ID: "1", Name: "db-1", UUIDs: []string{uuid}, AnyAddressUntil: time.Now().AddDate(1, 0, 0)}}}
		s := &diskkeys.Server{Records: known, Box: seal.NewBox(seal.NewKey()), MaxCacheAge: 0, Log: slog.New(slog.DiscardHandler), Now: time.Now}
		ask := func() error {
			_, err := s.Seal(t.Context(), &kms.Request{NodeUuid: uuid, Data: make([]byte, 32)})
			return err
		}
		for range 3 {
			time.Sleep(time.Hour)
			if err := ask(); err != nil {
				t.Errorf("with a database that answers: %v", err)
			}
		}
		known.err = errors.New("it is away")
		time.Sleep(time.Second)
		if err := ask(); status.Code(err) != codes.Unavailable {
			t.Errorf("with one that does not: %v", err)
		}
	})
}

type fakeKMSRecords struct {
	all []diskkeys.Machine
	err error
}

func (m *fakeKMSRecords) Machines(context.Context) ([]diskkeys.Machine, error) { return m.all, m.err }

func (m *fakeKMSRecords) RecordAudit(context.Context, diskkeys.Machine, string, string) error {
	return m.err
}

// addEncryptedServer stores a server of a cluster whose disks the KMS unlocks.
func addEncryptedServer(ctx context.Context, t *testing.T, db *store.Store, uuid, ip string) fleet.Server {
	t.Helper()
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	a, err := db.CreateAccount(ctx, fleet.Account{Name: "of " + ip, Provider: fleet.Manual})
	must(err)
	c, err := db.CreateCluster(ctx, fleet.Cluster{Name: "c-" + strings.ReplaceAll(ip, ".", "-"), Endpoint: "https://" + ip + ":6443", Secrets: []byte("x")})
	must(err)
	s, err := db.AddServer(ctx, fleet.Server{AccountID: a.ID, Provider: fleet.Manual, ProviderID: ip + ":22", Name: "s-" + ip, IPv4: ip})
	must(err)
	must(db.SetFacts(ctx, s.ID, fleet.Facts{UUID: uuid}))
	s, err = db.Assign(ctx, s.ID, fleet.Assignment{ClusterID: c.ID, Role: fleet.Worker})
	must(err)
	return s
}
