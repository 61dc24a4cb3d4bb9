package snapshot_test

import (
	"bytes"
	"compress/gzip"
	"crypto/sha256"
	"encoding/binary"
	"io"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/operation/snapshot"
)

// realSnapshot returns a snapshot that `etcdctl snapshot save` took of etcd 3.4.23, at revision 5.
func realSnapshot(t *testing.T) []byte {
	t.Helper()
	packed, err := os.Open("testdata/etcd-3.4.db.gz")
	if err != nil {
		t.Fatal(err)
	}
	defer packed.Close()
	unpacked, err := gzip.NewReader(packed)
	if err != nil {
		t.Fatal(err)
	}
	data, err := io.ReadAll(unpacked)
	if err != nil {
		t.Fatal(err)
	}
	return data
}

func inspect(t *testing.T, data []byte) (snapshot.Facts, error) {
	t.Helper()
	return snapshot.Inspect(bytes.NewReader(data), int64(len(data)))
}

func TestWhatEtcdWroteIsRead(t *testing.T) {
	t.Parallel()
	authority, err := os.ReadFile("testdata/ca.pem")
	if err != nil {
		t.Fatal(err)
	}
	data := realSnapshot(t)
	for _, hashed := range []bool{true, false} {
		if !hashed { // a copy of a member's file has no checksum
			data = data[:len(data)-sha256.Size]
		}
		f, err := inspect(t, data)
		if err != nil {
			t.Fatal(err)
		}
		if f.Revision != 5 || f.HasChecksum != hashed || !slices.Equal(f.Members, []string{"control-plane-1"}) || len(f.CACertificates) != 1 || !f.MatchesCA(authority) || f.MatchesCA([]byte("another")) {
			t.Errorf("it says %+v", f)
		}
	}
}

// Any bad file is rejected with an error and never crashes the program.
func TestCorruptSnapshotsAreRejected(t *testing.T) {
	t.Parallel()
	whole := realSnapshot(t)
	plain := whole[:len(whole)-sha256.Size]
	changed := slices.Clone(whole)
	changed[9000]++
	for _, tc := range []struct {
		why  string
		data []byte
		says string
	}{
		{"nothing", nil, "it is empty"},
		{"a text", []byte("hello"), "truncated, or in another format"},
		{"a text of the right size", bytes.Repeat([]byte("x"), 4096), "not an etcd database"},
		{"the end is missing", whole[:len(whole)-100], "truncated"},
		{"pages are missing", plain[:3*4096], "truncated: it has 3 of"},
		{"a byte is another one", changed, "its checksum"},
	} {
		_, err := inspect(t, tc.data)
		if fleet.KindOf(err) != fleet.Invalid || !strings.Contains(err.Error(), tc.says) {
			t.Errorf("%s: %v", tc.why, err)
		}
	}

	for at := 0; at+8 <= len(plain); at += 4 { // pages with arbitrary or cyclic links
		for _, to := range []uint64{0, 2, 3, 4, 0xffff_ffff_ffff} {
			broken := slices.Clone(plain)
			binary.LittleEndian.PutUint64(broken[at:], to)
			_, _ = inspect(t, broken)
		}
	}
}
