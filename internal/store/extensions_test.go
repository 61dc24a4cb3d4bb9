package store_test

import (
	"bytes"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/iotest"
	"time"

	"github.com/talos-manager/talos-manager/internal/base/tier"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/store"
	"github.com/talos-manager/talos-manager/internal/store/seal"
	"github.com/talos-manager/talos-manager/internal/store/storetest"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

func newExtension(name, version string) fleet.Extension {
	return fleet.Extension{Name: name, Version: version, Digest: fmt.Sprintf("%x", sha256.Sum256([]byte(name+version))), Services: []string{"ext-" + name}}
}

func forAMD64(image io.Reader) map[fleet.Architecture]io.Reader {
	return map[fleet.Architecture]io.Reader{fleet.AMD64: image}
}

func mustExtension(t testing.TB, s *store.Store, name, version string) fleet.Extension {
	t.Helper()
	return must(s.SaveExtension(t.Context(), newExtension(name, version), forAMD64(strings.NewReader(name+version))))(t)
}

func wantImage(t *testing.T, s *store.Store, digest string, arch fleet.Architecture, want []byte) {
	t.Helper()
	if got := must(io.ReadAll(must(s.OpenExtension(t.Context(), digest, arch))(t)))(t); !bytes.Equal(got, want) {
		t.Errorf("%s on %s: %d bytes came back as %d others", arch, s.Adapter(), len(want), len(got))
	}
}

func TestAnExtensionIsFoundByIDDigestAndName(t *testing.T) {
	storetest.EachDatabase(t, func(t *testing.T, d storetest.Database) {
		now := noon
		d.Options.Now = func() time.Time { now = now.Add(time.Second); return now }
		s, ctx := d.Open(t), t.Context()
		older, newer := mustExtension(t, s, "hello", "v1"), mustExtension(t, s, "hello", "v2")
		for ref, want := range map[string]fleet.Extension{older.ID(): older, older.Digest: older, "hello": newer} {
			if got := must(s.Extension(ctx, ref))(t); !reflect.DeepEqual(got, want) {
				t.Errorf("%s is %+v, want %+v", ref, got, want)
			}
		}
		must(s.RenewExtension(ctx, older.Digest))(t)
		if got := must(s.Extension(ctx, "hello"))(t); got.Version != "v1" {
			t.Errorf("after v1 was uploaded again, the name means %s", got.Version)
		}

		_, err := s.Extension(ctx, "helo")
		wantError(t, err, fleet.NotFound, "did you mean hello?")
		_, err = s.OpenExtension(ctx, older.Digest, fleet.ARM64)
		wantError(t, err, fleet.NotFound, "no binaries for arm64")
	})
}

func TestAnExtensionSurvivesANewKeyABackupAndAMove(t *testing.T) {
	d, ctx := storetest.SQLite(t), t.Context()
	large, small := make([]byte, 1<<20+17), []byte("arm")
	_, _ = rand.NewChaCha8([32]byte{}).Read(large)
	s := d.Open(t)
	e := must(s.SaveExtension(ctx, newExtension("hello", "v1"), map[fleet.Architecture]io.Reader{fleet.AMD64: bytes.NewReader(large), fleet.ARM64: bytes.NewReader(small)}))(t)
	must(0, s.SetExtension(ctx, fleet.ScopeCluster, mustCluster(t, s, "prod").ID, e.Digest))(t)

	key := seal.NewKey()
	d.Options.Box = seal.NewBox(key, must(seal.ParseKey("000102030405060708090a0b0c0d0e0f101112131415161718191a1b1c1d1e1f"))(t))
	pg := storetest.Postgres(t)
	pg.Options.Box = d.Options.Box
	moved := pg.Open(t)
	must(s.CopyTo(ctx, moved))(t)
	must(moved.Reseal(ctx))(t)

	dir := t.TempDir()
	must(0, moved.BackUpDatabase(ctx, filepath.Join(dir, store.FileName)))(t)
	backup := storetest.Database{Options: store.Options{DataDir: dir, Box: seal.NewBox(key)}}.Open(t)
	for _, s := range []*store.Store{moved, backup} {
		wantImage(t, s, e.Digest, fleet.AMD64, large)
		wantImage(t, s, e.Digest, fleet.ARM64, small)
		if uses := must(s.ExtensionUses(ctx))(t); len(uses) != 1 || !reflect.DeepEqual(uses[0].Extension, e) {
			t.Errorf("%s has the uses %+v", s.Adapter(), uses)
		}
	}
}

// readerFunc runs code in the middle of an upload.
type readerFunc func() error

func (f readerFunc) Read([]byte) (int, error) { return 0, f() }

func TestAnIncompleteExtensionIsHiddenAndDeleted(t *testing.T) {
	storetest.EachDatabase(t, func(t *testing.T, d storetest.Database) {
		now := noon
		d.Options.Now = func() time.Time { return now }
		s, ctx := d.Open(t), t.Context()
		save := func(s *store.Store, then io.Reader) (fleet.Extension, error) {
			return s.SaveExtension(ctx, newExtension("hello", "v1"), forAMD64(io.MultiReader(bytes.NewReader(make([]byte, 1<<20)), then)))
		}
		wantRows := func(why string, n int) {
			t.Helper()
			if rows, pieces := len(allRows(t, s, "extensions")), len(allRows(t, s, "extension_pieces")); rows != n || pieces != n {
				t.Errorf("%s: %d extensions and %d pieces, want %d", why, rows, pieces, n)
			}
		}

		if _, err := save(s, iotest.ErrReader(errors.New("cut off"))); err == nil {
			t.Error("an upload that was cut off was kept")
		}
		wantRows("cut off", 0)

		killed := d.Open(t)
		if _, err := save(killed, readerFunc(func() error { killed.Close(); return io.EOF })); err == nil {
			t.Error("an upload was kept by a closed store")
		}
		if all := must(s.Extensions(ctx))(t); len(all) > 0 {
			t.Errorf("an incomplete upload is listed: %+v", all)
		}
		must(s.PruneExtensions(ctx))(t)
		wantRows("it may still be written", 1)
		now = now.Add(7 * time.Hour)
		must(s.PruneExtensions(ctx))(t)
		wantRows("abandoned", 0)

		e := must(save(s, readerFunc(func() error { mustExtension(t, s, "hello", "v1"); return io.EOF })))(t)
		wantRows("another upload of the same files was faster", 1)
		wantImage(t, s, e.Digest, fleet.AMD64, []byte("hellov1"))
	})
}

func TestAServerRunsItsOwnExtensionsAndItsClusters(t *testing.T) {
	storetest.EachStore(t, func(t *testing.T, s *store.Store) {
		ctx := t.Context()
		prod, lab := mustCluster(t, s, "prod"), mustCluster(t, s, "lab")
		v := mustSync(t, s, mustAccount(t, s, "a").ID, "x").Added[0]
		v1, v2, agent := mustExtension(t, s, "hello", "v1"), mustExtension(t, s, "hello", "v2"), mustExtension(t, s, "agent", "v1")
		assign := func(c fleet.Cluster, role fleet.Role) {
			must(s.Assign(ctx, v.ID, fleet.Assignment{ClusterID: c.ID, Role: role}))(t)
		}
		want := func(why string, want ...fleet.Extension) {
			t.Helper()
			current := must(s.Server(ctx, v.ID))(t)
			if got := must(s.ExtensionsOf(ctx, current))(t); !reflect.DeepEqual(got, want) {
				t.Errorf("%s: %+v, want %+v", why, got, want)
			}
			if got := fleet.ExtensionsOf(current, must(s.ExtensionUses(ctx))(t)); !reflect.DeepEqual(got, want) {
				t.Errorf("%s, from all uses: %+v, want %+v", why, got, want)
			}
		}

		wantError(t, s.SetExtension(ctx, fleet.ScopeServer, v.ID, v1.Digest), fleet.Refused, "is not in a cluster")
		wantError(t, s.SetExtension(ctx, fleet.ScopeCluster, prod.ID, "0123"), fleet.NotFound, "no extension")
		assign(prod, fleet.Worker)
		for _, e := range []fleet.Extension{v2, v1, agent} {
			must(0, s.SetExtension(ctx, fleet.ScopeCluster, prod.ID, e.Digest))(t)
		}
		want("the cluster's last of each name", agent, v1)
		must(0, s.SetExtension(ctx, fleet.ScopeServer, v.ID, v2.Digest))(t)
		assign(prod, fleet.ControlPlane)
		want("its own wins", agent, v2)
		must(0, s.UnsetExtension(ctx, fleet.ScopeCluster, prod.ID, "agent"))(t)
		want("unset", v2)
		assign(lab, fleet.Worker)
		assign(prod, fleet.Worker)
		want("it has left in between", v1)

		// An earlier release knows nothing of extensions.
		must(0, s.SetExtension(ctx, fleet.ScopeServer, v.ID, v2.Digest))(t)
		execSQL(t, s, `UPDATE servers SET cluster_id = $1`, lab.ID)
		want("moved by an earlier release")
		must(0, s.SetExtension(ctx, fleet.ScopeServer, v.ID, v2.Digest))(t)
		execSQL(t, s, `DELETE FROM servers`)
		execSQL(t, s, `DELETE FROM clusters WHERE id = $1`, prod.ID)
		if rows := allRows(t, s, "extension_uses"); len(rows) > 0 {
			t.Errorf("uses outlive their owners: %v", rows)
		}
	})
}

func TestAnUnusedExtensionIsDeletedAfterAWeek(t *testing.T) {
	storetest.EachDatabase(t, func(t *testing.T, d storetest.Database) {
		now := noon
		d.Options.Now = func() time.Time { return now }
		s, ctx := d.Open(t), t.Context()
		c := mustCluster(t, s, "prod")
		unused, set, asked, noted := mustExtension(t, s, "unused", "v1"), mustExtension(t, s, "set", "v1"), mustExtension(t, s, "asked", "v1"), mustExtension(t, s, "noted", "v1")
		must(0, s.SetExtension(ctx, fleet.ScopeCluster, c.ID, set.Digest))(t)
		op := newOperation("", c.ID, "cluster.extension.install")
		must(0, s.CreateOperation(ctx, op, fmt.Appendf(nil, "%q", asked.ID())))(t)
		claim := mustClaim(t, s, op.ID, "r", now)
		mustWrite(t, s, claim, workflow.Change{Values: map[string][]byte{"before": fmt.Appendf(nil, "%q", noted.Digest)}})
		after := func(days time.Duration, want ...string) {
			t.Helper()
			now = now.Add(days * 24 * time.Hour)
			if got := must(s.PruneExtensions(ctx))(t); !slices.Equal(got, want) {
				t.Errorf("on %s, deleted %v, want %v", now, got, want)
			}
		}

		after(6)
		after(2, unused.ID())
		must(0, s.UnsetExtension(ctx, fleet.ScopeCluster, c.ID, "set"))(t)
		mustWrite(t, s, claim, workflow.Change{State: fleet.Failed, Release: true})
		after(6)
		after(2, set.ID())
		execSQL(t, s, `UPDATE operations SET state = 'succeeded'`)
		after(8, asked.ID(), noted.ID())
		if rows := len(allRows(t, s, "extensions")) + len(allRows(t, s, "extension_pieces")); rows > 0 {
			t.Errorf("%d rows are left", rows)
		}
	})
}

// Either call may win, but a setting never refers to a deleted extension.
func TestAnExtensionIsSetWhileOthersPruneIt(t *testing.T) {
	tier.Race(t)
	storetest.EachStore(t, func(t *testing.T, s *store.Store) {
		ctx, c := t.Context(), mustCluster(t, s, "prod")
		for i := range 10 {
			e := mustExtension(t, s, "hello", fmt.Sprint(i))
			execSQL(t, s, `UPDATE extensions SET used_at = 1`)
			var pruning sync.WaitGroup
			var deleted []string
			var pruneErr error
			pruning.Go(func() { deleted, pruneErr = s.PruneExtensions(ctx) })
			err := s.SetExtension(ctx, fleet.ScopeCluster, c.ID, e.Digest)
			pruning.Wait()
			must(0, pruneErr)(t)

			if slices.Contains(deleted, e.ID()) {
				wantError(t, err, fleet.NotFound, "no extension")
				continue
			}
			must(0, err)(t)
			wantImage(t, s, e.Digest, fleet.AMD64, fmt.Append(nil, "hello", i))
		}
	})
}
