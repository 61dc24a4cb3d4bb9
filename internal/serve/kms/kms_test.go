package kms

import (
	"context"
	"log/slog"
	"net"
	"net/netip"
	"testing"
	"testing/synctest"
	"time"

	"github.com/siderolabs/kms-client/api/kms"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/peer"
	"google.golang.org/grpc/status"

	"github.com/talos-manager/talos-manager/internal/store/seal"
)

// hangingRecords simulates a database whose host has lost power: calls neither fail nor return.
type hangingRecords struct {
	machines []Machine
	hanging  bool
	audited  []string
}

func (r *hangingRecords) Machines(ctx context.Context) ([]Machine, error) {
	if r.hanging {
		<-ctx.Done()
	}
	return r.machines, ctx.Err()
}

func (r *hangingRecords) RecordAudit(ctx context.Context, _ Machine, action, _ string) error {
	if r.hanging {
		<-ctx.Done()
		return ctx.Err()
	}
	r.audited = append(r.audited, action)
	return nil
}

// Talos waits ten seconds for a response. Without one, its disk stays locked.
func TestAHungDatabaseDoesNotBlockResponses(t *testing.T) {
	const passphrase = "0123456789abcdef0123456789abcdef"
	records := func() *hangingRecords {
		return &hangingRecords{machines: []Machine{{ID: "1", Name: "db-1", UUIDs: []string{"a"}, Addresses: []netip.Prefix{netip.MustParsePrefix("203.0.113.7/32")}}}}
	}
	box := seal.NewBox(seal.NewKey())
	opens := box.Seal([]byte(passphrase), "a")
	for _, c := range []struct {
		why, from string
		ask       func(*Server, context.Context, *kms.Request) (*kms.Response, error)
		data      []byte
		want      codes.Code
		noted     string
	}{
		{"a disk is opened", "203.0.113.7", (*Server).Unseal, opens, codes.OK, "disk.open"},
		{"a new disk is encrypted", "203.0.113.7", (*Server).Seal, []byte(passphrase), codes.OK, "disk.seal"},
		{"it was sealed for another server", "203.0.113.7", (*Server).Unseal, box.Seal([]byte(passphrase), "b"), codes.InvalidArgument, "disk.refuse"},
		{"it comes from another address", "198.51.100.1", (*Server).Unseal, opens, codes.PermissionDenied, "disk.refuse"},
	} {
		synctest.Test(t, func(t *testing.T) {
			db := records()
			s := &Server{Records: db, Box: box, MaxCacheAge: 24 * time.Hour, Log: slog.New(slog.DiscardHandler), Now: time.Now}
			s.refresh(t.Context())
			db.hanging = true
			ctx, cancel := context.WithTimeout(peer.NewContext(t.Context(), &peer.Peer{Addr: &net.TCPAddr{IP: net.ParseIP(c.from), Port: 1}}), 10*time.Second)
			defer cancel()
			got, err := c.ask(s, ctx, &kms.Request{NodeUuid: "a", Data: c.data})
			if status.Code(err) != c.want || ctx.Err() != nil {
				t.Errorf("%s: %v, and whoever asked: %v", c.why, err, ctx.Err())
			}
			if c.noted == "disk.open" && string(got.GetData()) != passphrase {
				t.Errorf("%s: the passphrase is %q", c.why, got.GetData())
			}

			db.hanging = false
			s.refresh(t.Context())
			if len(db.audited) != 1 || db.audited[0] != c.noted {
				t.Errorf("%s: when the database is back, it has the events %q", c.why, db.audited)
			}
		})
	}
}
