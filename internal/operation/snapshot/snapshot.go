// Package snapshot inspects an etcd snapshot before it is relied on: its integrity, its revision and the cluster it belongs to.
// It needs no etcd and changes nothing.
package snapshot

import (
	"bytes"
	"crypto/sha256"
	"encoding/binary"
	"encoding/json"
	"encoding/pem"
	"fmt"
	"io"
	"slices"

	"google.golang.org/protobuf/encoding/protowire"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

// Facts describes a snapshot.
type Facts struct {
	Revision    int64    // of the last change; higher is newer
	HasChecksum bool     // it ends with a valid checksum
	Members     []string // names of the etcd members
	// CACertificates are the PEM certificates that its pods trust for the Kubernetes API. They identify the cluster.
	CACertificates [][]byte
	Encrypted      bool // it holds encrypted Secrets
}

// Inspect reads a snapshot as etcd or talosctl writes it, or a copy of a member's database file. It returns fleet.Invalid for a
// corrupt file.
func Inspect(file io.ReaderAt, size int64) (f Facts, err error) {
	if f.HasChecksum, err = verifyChecksum(file, size); err != nil {
		return f, invalidSnapshotError(err)
	}
	d, err := openDatabase(file, size)
	if err != nil {
		return f, invalidSnapshotError(err)
	}

	buckets := map[string]bool{}
	err = d.forEach(func(bucket string, key, value []byte) error {
		switch {
		case key == nil:
			buckets[bucket] = true
		case bucket == "key":
			return f.addRevision(key, value)
		case bucket == "members":
			var m struct {
				Name string `json:"Name"`
			}
			err := json.Unmarshal(value, &m)
			f.Members = append(f.Members, m.Name)
			return err
		}
		return nil
	})
	if err == nil && !buckets["key"] {
		err = fmt.Errorf("it has no etcd data")
	}
	return f, invalidSnapshotError(err)
}

func invalidSnapshotError(err error) error {
	if err == nil {
		return nil
	}
	return fleet.Errorf(fleet.Invalid, "not a valid etcd snapshot: %w", err).WithHint("take another one with `talosctl etcd snapshot FILE`")
}

// verifyChecksum reports whether a snapshot ends with a checksum, which is the case if its size is not a multiple of 512. A
// wrong checksum is an error. Source: etcd server/etcdserver/api/v3rpc/maintenance.go.
func verifyChecksum(file io.ReaderAt, size int64) (bool, error) {
	const sectorSize = 512
	switch {
	case size == 0:
		return false, fmt.Errorf("it is empty")
	case size%sectorSize == 0:
		return false, nil
	case size%sectorSize != sha256.Size:
		return false, fmt.Errorf("it is truncated, or in another format")
	}

	sum, stored := sha256.New(), make([]byte, sha256.Size)
	if _, err := io.Copy(sum, io.NewSectionReader(file, 0, size-sha256.Size)); err != nil {
		return false, err
	}
	if _, err := file.ReadAt(stored, size-sha256.Size); err != nil {
		return false, err
	}
	if !bytes.Equal(sum.Sum(nil), stored) {
		return false, fmt.Errorf("its checksum does not match")
	}
	return true, nil
}

const (
	secretKeyPrefix = "/registry/secrets/"
	encryptedPrefix = "k8s:enc:" // starts every value that Kubernetes encrypted
)

// rootCAKey is the ConfigMap with the CA that pods trust. It exists since Kubernetes 1.20.
const rootCAKey = "/registry/configmaps/kube-system/kube-root-ca.crt"

// addRevision updates f from one entry of the key bucket. The entry's key is the revision (8 bytes), '_', a sub-revision, and a
// 't' for a deletion. Source: etcd server/storage/mvcc/revision.go.
func (f *Facts) addRevision(key, value []byte) error {
	const putKeyLen, deleteKeyLen = 17, 18
	if len(key) != putKeyLen && len(key) != deleteKeyLen {
		return fmt.Errorf("a revision has %d bytes", len(key))
	}
	f.Revision = max(f.Revision, int64(binary.BigEndian.Uint64(key))) //nolint:gosec // etcd counts with an int64
	if len(key) == deleteKeyLen {
		return nil
	}

	name, err := protoBytesField(value, 1)
	secret := !f.Encrypted && bytes.HasPrefix(name, []byte(secretKeyPrefix))
	if err != nil || string(name) != rootCAKey && !secret {
		return err
	}
	text, err := protoBytesField(value, 5)
	if secret {
		f.Encrypted = bytes.HasPrefix(text, []byte(encryptedPrefix))
		return err
	}
	f.CACertificates = extractCertificates(text) // the last one wins
	return err
}

// extractCertificates returns the PEM certificates embedded in text.
func extractCertificates(text []byte) (all [][]byte) {
	for {
		begin := bytes.Index(text, []byte("-----BEGIN CERTIFICATE-----"))
		if begin < 0 {
			return all
		}
		block, rest := pem.Decode(text[begin:])
		if block == nil {
			return all
		}
		all, text = append(all, pem.EncodeToMemory(block)), rest
	}
}

// MatchesCA reports whether the snapshot belongs to the cluster with this Kubernetes CA.
func (f Facts) MatchesCA(caPEM []byte) bool {
	want := extractCertificates(caPEM)
	return slices.ContainsFunc(f.CACertificates, func(a []byte) bool {
		return slices.ContainsFunc(want, func(b []byte) bool { return bytes.Equal(a, b) })
	})
}

// protoBytesField returns a bytes field of a protobuf message, or nil. Source: etcd api/mvccpb/kv.proto.
func protoBytesField(message []byte, number protowire.Number) ([]byte, error) {
	for len(message) > 0 {
		num, kind, n := protowire.ConsumeTag(message)
		if n < 0 {
			return nil, protowire.ParseError(n)
		}
		message = message[n:]
		if num == number && kind == protowire.BytesType {
			value, n := protowire.ConsumeBytes(message)
			if n < 0 {
				return nil, protowire.ParseError(n)
			}
			return value, nil
		}
		if n = protowire.ConsumeFieldValue(num, kind, message); n < 0 {
			return nil, protowire.ParseError(n)
		}
		message = message[n:]
	}
	return nil, nil
}
