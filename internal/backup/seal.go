package backup

import (
	"archive/tar"
	"bytes"
	"errors"
	"fmt"
	"io"
	"strings"
	"time"

	"filippo.io/age"
	"filippo.io/age/agessh"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

// File is a member of a backup archive.
type File struct {
	Name string
	Size int64
	Data io.Reader
}

// ParseRecipient parses an age or SSH public key.
func ParseRecipient(text string) (age.Recipient, error) {
	text = strings.TrimSpace(text)
	if strings.HasPrefix(text, "ssh-") {
		r, err := agessh.ParseRecipient(text)
		if err != nil {
			return nil, fleet.Errorf(fleet.Invalid, "the recipient is no SSH key that age knows: %w", err).WithHint("use an ed25519 or RSA key, or one of age-keygen")
		}
		return r, nil
	}
	if strings.Contains(text, "AGE-SECRET-KEY-") {
		return nil, fleet.Errorf(fleet.Invalid, "this is the secret key of the recipient").WithHint("keep it where it is, and give the public one: the line that begins with age1")
	}
	all, err := age.ParseRecipients(strings.NewReader(text))
	if err != nil || len(all) != 1 {
		return nil, fleet.Errorf(fleet.Invalid, "the recipient is no public key of age").WithHint("it begins with age1: age-keygen -y backups.key")
	}
	return all[0], nil
}

// Encrypt returns a writer that encrypts for recipient. The caller must close it.
func Encrypt(to io.Writer, recipient string) (io.WriteCloser, error) {
	who, err := ParseRecipient(recipient)
	if err != nil {
		return nil, err
	}
	return age.Encrypt(to, who)
}

// IsEncrypted reports whether head is the start of an age file.
func IsEncrypted(head []byte) bool { return bytes.HasPrefix(head, []byte("age-encryption")) }

// Decrypt returns a reader that decrypts with the recipient's secret key.
func Decrypt(from io.Reader, key []byte) (io.Reader, error) {
	identities, err := parseIdentities(key)
	if err != nil {
		return nil, err
	}
	plain, err := age.Decrypt(from, identities...)
	if _, other := errors.AsType[*age.NoIdentityMatchError](err); other {
		return nil, fleet.Errorf(fleet.Refused, "this key does not open the backup").WithHint("use the key of the recipient that the backup was made for")
	}
	if err != nil {
		return nil, fleet.Errorf(fleet.Invalid, "this is no backup, or a part of one: %w", err)
	}
	return plain, nil
}

// Write writes files as a tar archive encrypted for recipient.
func Write(to io.Writer, recipient string, at time.Time, files []File) error {
	sealed, err := Encrypt(to, recipient)
	if err != nil {
		return err
	}
	pack := tar.NewWriter(sealed)
	for _, f := range files {
		if err := pack.WriteHeader(&tar.Header{Typeflag: tar.TypeReg, Name: f.Name, Size: f.Size, Mode: 0o600, ModTime: at, Format: tar.FormatPAX}); err != nil {
			return err
		}
		if _, err := io.Copy(pack, f.Data); err != nil {
			return fmt.Errorf("%s: %w", f.Name, err)
		}
	}
	return errors.Join(pack.Close(), sealed.Close())
}

// CheckKey returns an error unless key is an age or SSH secret key.
func CheckKey(key []byte) error {
	_, err := parseIdentities(key)
	return err
}

// Read decrypts a backup and calls each for every file in it.
func Read(from io.Reader, key []byte, each func(File) error) error {
	plain, err := Decrypt(from, key)
	if err != nil {
		return err
	}
	for pack := tar.NewReader(plain); ; {
		h, err := pack.Next()
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err != nil {
			return fleet.Errorf(fleet.Invalid, "the backup is not whole: %w", err)
		}
		if err := each(File{h.Name, h.Size, pack}); err != nil {
			return err
		}
	}
}

func parseIdentities(key []byte) ([]age.Identity, error) {
	if bytes.Contains(key, []byte("PRIVATE KEY-----")) {
		id, err := agessh.ParseIdentity(key)
		if err != nil {
			return nil, fleet.Errorf(fleet.Invalid, "the SSH key cannot be used: %w", err).WithHint("one with a passphrase has to be without it: ssh-keygen -p")
		}
		return []age.Identity{id}, nil
	}
	all, err := age.ParseIdentities(bytes.NewReader(key))
	if err != nil {
		return nil, fleet.Errorf(fleet.Invalid, "the file has no secret key of age or SSH: %w", err).WithHint("name the file that age-keygen has made")
	}
	return all, nil
}
