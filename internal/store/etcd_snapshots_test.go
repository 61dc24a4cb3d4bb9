package store_test

import (
	"bytes"
	"errors"
	"io"
	"math/rand/v2"
	"reflect"
	"testing"
	"testing/iotest"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/store/seal"
	"github.com/talos-manager/talos-manager/internal/store/storetest"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

// A snapshot reads back unchanged, even after a key rotation. A truncated one does not count.
func TestASnapshotOfEtcdIsKeptForAWhile(t *testing.T) {
	storetest.EachDatabase(t, func(t *testing.T, d storetest.Database) {
		now := noon
		d.Options.Now = func() time.Time { return now }
		s := d.Open(t)
		c := mustCluster(t, s, "prod")
		data := make([]byte, 2<<20+17)
		_, _ = rand.NewChaCha8([32]byte{}).Read(data)

		stored := must(s.SaveEtcdSnapshot(t.Context(), fleet.EtcdSnapshot{ClusterID: c.ID, Source: "cp-1", Revision: 7, HasChecksum: true}, iotest.HalfReader(bytes.NewReader(data))))(t)
		cut := io.MultiReader(bytes.NewReader(data[:2<<20]), iotest.ErrReader(errors.New("cut off")))
		if _, err := s.SaveEtcdSnapshot(t.Context(), fleet.EtcdSnapshot{ClusterID: c.ID}, cut); err == nil {
			t.Error("a snapshot that was cut off was kept")
		}
		all := must(s.EtcdSnapshots(t.Context(), c.ID))(t)
		if len(all) != 1 || !reflect.DeepEqual(all[0], stored) || stored.Size != int64(len(data)) || stored.Revision != 7 || !stored.HasChecksum {
			t.Fatalf("there are %+v, kept was %+v", all, stored)
		}

		s.Close()
		old := must(seal.ParseKey("000102030405060708090a0b0c0d0e0f101112131415161718191a1b1c1d1e1f"))(t)
		d.Options.Box = seal.NewBox(seal.NewKey(), old)
		s = d.Open(t)
		must(s.Reseal(t.Context()))(t)
		if got := must(io.ReadAll(s.OpenEtcdSnapshot(t.Context(), stored)))(t); !bytes.Equal(got, data) {
			t.Errorf("%d bytes came back as %d others", len(data), len(got))
		}

		// gone prunes, and reports whether that deleted the snapshot.
		gone := func() bool {
			t.Helper()
			_, _, err := s.Prune(t.Context(), now.Add(-365*24*time.Hour), 100)
			must(0, err)(t)
			_, err = s.EtcdSnapshot(t.Context(), stored.ID)
			return err != nil
		}
		ended := func(kind, step string, state fleet.OperationState) {
			t.Helper()
			op := newOperation("", c.ID, kind)
			op.CreatedAt = now
			mustWrite(t, s, mustClaim(t, s, mustCreate(t, s, op).ID, "r", now), workflow.Change{State: state, Step: &step, Release: true})
		}
		ended("cluster.backup", "", fleet.Failed)
		now = now.Add(13 * 24 * time.Hour)
		if gone() {
			t.Error("it is gone after 13 days")
		}
		ended("cluster.recover", "wait for etcd", fleet.Failed)
		now = now.Add(2 * 24 * time.Hour)
		if gone() {
			t.Error("a recovery that has failed may need it")
		}
		ended("cluster.recover", "wait for the nodes", fleet.Failed) // etcd runs by then
		if !gone() {
			t.Error("it is there after 15 days")
		}
		next := must(s.SaveEtcdSnapshot(t.Context(), fleet.EtcdSnapshot{ClusterID: c.ID}, bytes.NewReader(data[:5])))(t)
		_, err := s.EtcdSnapshot(t.Context(), stored.ID)
		wantError(t, err, fleet.NotFound, "kept for")
		_, err = io.ReadAll(s.OpenEtcdSnapshot(t.Context(), stored))
		wantError(t, err, fleet.NotFound, stored.ID)
		must(0, s.RemoveCluster(t.Context(), c.ID))(t)
		_, err = s.EtcdSnapshot(t.Context(), next.ID)
		wantError(t, err, fleet.NotFound, next.ID)
	})
}
