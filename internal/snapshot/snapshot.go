// Package snapshot looks into a snapshot of etcd before anybody relies on it: whether it is whole, how new it is, and whose it is. It
// needs no etcd for that, and changes nothing.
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

// Facts are what a snapshot says of itself.
type Facts struct {
	Revision int64    // of the last change: the higher, the newer
	Hashed   bool     // it ends with its own checksum, which is right
	Members  []string // names, as etcd had them
	// Authorities are the certificates, in PEM, that pods in it trust for the Kubernetes API. They tell whose it is.
	Authorities [][]byte
	Encrypted   bool // there are Secrets that only a key opens
}

// Look reads a snapshot of so many bytes, as etcd or talosctl writes it, or a copy of a member's database file. fleet.Invalid says what is
// wrong with it.
func Look(file io.ReaderAt, size int64) (f Facts, err error) {
	if f.Hashed, err = hashed(file, size); err != nil {
		return f, wrong(err)
	}
	d, err := openDatabase(file, size)
	if err != nil {
		return f, wrong(err)
	}

	buckets := map[string]bool{}
	err = d.each(func(bucket string, key, value []byte) error {
		switch {
		case key == nil:
			buckets[bucket] = true
		case bucket == "key":
			return f.change(key, value)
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
		err = fmt.Errorf("it has no data of etcd")
	}
	return f, wrong(err)
}

func wrong(err error) error {
	if err == nil {
		return nil
	}
	return fleet.Errorf(fleet.Invalid, "this is no whole snapshot of etcd: %w", err).WithHint("take another one. `talosctl etcd snapshot FILE` makes one")
}

// hashed says whether a snapshot ends with a checksum: then its size is not that of whole sectors. A wrong one is an error. Source: etcd
// server/etcdserver/api/v3rpc/maintenance.go.
func hashed(file io.ReaderAt, size int64) (bool, error) {
	const sector = 512
	switch {
	case size == 0:
		return false, fmt.Errorf("it is empty")
	case size%sector == 0:
		return false, nil
	case size%sector != sha256.Size:
		return false, fmt.Errorf("it was cut short, or is something else")
	}

	sum, said := sha256.New(), make([]byte, sha256.Size)
	if _, err := io.Copy(sum, io.NewSectionReader(file, 0, size-sha256.Size)); err != nil {
		return false, err
	}
	if _, err := file.ReadAt(said, size-sha256.Size); err != nil {
		return false, err
	}
	if !bytes.Equal(sum.Sum(nil), said) {
		return false, fmt.Errorf("its checksum is another one")
	}
	return true, nil
}

const (
	secretKeys = "/registry/secrets/"
	encrypted  = "k8s:enc:" // begins what Kubernetes has encrypted
)

// authorityKey is the ConfigMap by which pods know the Kubernetes API; there has been one since Kubernetes 1.20.
const authorityKey = "/registry/configmaps/kube-system/kube-root-ca.crt"

// change notes what a change of a key says. Its own key is the revision (8 bytes), '_', and a number within it, with a 't' behind if it
// deletes. Source: etcd server/storage/mvcc/revision.go.
func (f *Facts) change(key, value []byte) error {
	const plain, deletes = 17, 18
	if len(key) != plain && len(key) != deletes {
		return fmt.Errorf("a revision has %d bytes", len(key))
	}
	f.Revision = max(f.Revision, int64(binary.BigEndian.Uint64(key))) //nolint:gosec // etcd counts with an int64
	if len(key) == deletes {
		return nil
	}

	name, err := field(value, 1)
	secret := !f.Encrypted && bytes.HasPrefix(name, []byte(secretKeys))
	if err != nil || string(name) != authorityKey && !secret {
		return err
	}
	text, err := field(value, 5)
	if secret {
		f.Encrypted = bytes.HasPrefix(text, []byte(encrypted))
		return err
	}
	f.Authorities = certificates(text) // the last one counts
	return err
}

// certificates finds what is PEM in the middle of something else.
func certificates(text []byte) (all [][]byte) {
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

// Of says whether a snapshot is of the cluster with this certificate authority of Kubernetes, in PEM.
func (f Facts) Of(authority []byte) bool {
	want := certificates(authority)
	return slices.ContainsFunc(f.Authorities, func(a []byte) bool {
		return slices.ContainsFunc(want, func(b []byte) bool { return bytes.Equal(a, b) })
	})
}

// field reads a field of a change, which is a message of Protocol Buffers. Source: etcd api/mvccpb/kv.proto.
func field(message []byte, number protowire.Number) ([]byte, error) {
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
