package backup

import (
	"archive/tar"
	"bytes"
	"errors"
	"fmt"
	"io"
	"time"

	"filippo.io/age"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/machineconfig/agekey"
)

// File is a member of a backup archive.
type File struct {
	Name string
	Size int64
	Data io.Reader
}

// Encrypt returns a writer that encrypts for recipient. The caller must close it.
func Encrypt(dst io.Writer, recipient string) (io.WriteCloser, error) {
	parsed, err := agekey.ParseRecipient(recipient)
	if err != nil {
		return nil, err
	}
	return age.Encrypt(dst, parsed)
}

// IsEncrypted reports whether head is the start of an age file.
func IsEncrypted(head []byte) bool { return bytes.HasPrefix(head, []byte("age-encryption")) }

// Decrypt returns a reader that decrypts with the recipient's secret key.
func Decrypt(src io.Reader, key []byte) (io.Reader, error) {
	identities, err := agekey.ParseIdentities(key)
	if err != nil {
		return nil, err
	}
	plain, err := age.Decrypt(src, identities...)
	if _, wrongKey := errors.AsType[*age.NoIdentityMatchError](err); wrongKey {
		return nil, fleet.Errorf(fleet.Refused, "this key cannot decrypt the backup").WithHint("use the key of the recipient that the backup was encrypted for")
	}
	if err != nil {
		return nil, fleet.Errorf(fleet.Invalid, "this is not a backup, or it is truncated: %w", err)
	}
	return plain, nil
}

// WriteArchive writes files as a tar archive encrypted for recipient.
func WriteArchive(dst io.Writer, recipient string, modTime time.Time, files []File) error {
	encrypted, err := Encrypt(dst, recipient)
	if err != nil {
		return err
	}
	tw := tar.NewWriter(encrypted)
	for _, f := range files {
		if err := tw.WriteHeader(&tar.Header{Typeflag: tar.TypeReg, Name: f.Name, Size: f.Size, Mode: 0o600, ModTime: modTime, Format: tar.FormatPAX}); err != nil {
			return err
		}
		if _, err := io.Copy(tw, f.Data); err != nil {
			return fmt.Errorf("%s: %w", f.Name, err)
		}
	}
	return errors.Join(tw.Close(), encrypted.Close())
}

// ReadArchive decrypts a backup and calls visit for every file in it.
func ReadArchive(src io.Reader, key []byte, visit func(File) error) error {
	plain, err := Decrypt(src, key)
	if err != nil {
		return err
	}
	for tr := tar.NewReader(plain); ; {
		h, err := tr.Next()
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err != nil {
			return fleet.Errorf(fleet.Invalid, "the backup is incomplete: %w", err)
		}
		if err := visit(File{h.Name, h.Size, tr}); err != nil {
			return err
		}
	}
}

// ReadSnapshot decrypts a backup and calls visit with its etcd snapshot.
func ReadSnapshot(src io.Reader, key []byte, visit func(io.Reader) error) error {
	found := false
	err := ReadArchive(src, key, func(f File) error {
		if f.Name != SnapshotFile {
			return nil
		}
		found = true
		return visit(f.Data)
	})
	if err == nil && !found {
		return fleet.Errorf(fleet.Invalid, "the backup has no etcd snapshot").WithHint("choose another backup")
	}
	return err
}
