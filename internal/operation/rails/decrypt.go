package rails

import (
	"bytes"
	"compress/zlib"
	"crypto/aes"
	"crypto/cipher"
	"crypto/pbkdf2"
	"crypto/sha1"
	"crypto/sha256"
	"encoding/json"
	"hash"
	"io"
	"slices"
	"strings"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

// The variables from which Active Record Encryption derives its key.
const (
	keyVariable  = "AR_ENCRYPTION_PRIMARY_KEY"
	saltVariable = "AR_ENCRYPTION_KEY_DERIVATION_SALT"
)

const (
	keyIterations = 1 << 16
	maxPlainBytes = 1 << 20 // a secrets bundle has 10 kB
)

// message is an encrypted value, as Active Record stores it.
type message struct {
	Ciphertext []byte `json:"p"`
	Headers    struct {
		Nonce      []byte `json:"iv"`
		Tag        []byte `json:"at"`
		Compressed bool   `json:"c"`
	} `json:"h"`
}

// isEncrypted reports whether a stored value is a message. Releases before 17 April 2023 stored secrets in clear.
func isEncrypted(stored string) bool { return strings.HasPrefix(stored, `{"p":`) }

// decrypt replaces the encrypted values with their plain texts, and empties one that the key does not open. If the key opens none, it
// is wrong.
func (db *Database) decrypt(getenv func(string) string) error {
	var values []*string
	for i := range db.APIKeys {
		values = append(values, &db.APIKeys[i].Secret)
	}
	for i := range db.Clusters {
		values = append(values, &db.Clusters[i].Secrets)
	}
	if values = slices.DeleteFunc(values, func(v *string) bool { return !isEncrypted(*v) }); len(values) == 0 {
		return nil
	}

	const hint = "set " + keyVariable + " and " + saltVariable + " to the Rails application's values"
	for _, name := range []string{keyVariable, saltVariable} {
		if getenv(name) == "" {
			return fleet.Errorf(fleet.Invalid, "%s is not set, and the secrets in the database are encrypted", name).WithHint(hint)
		}
	}
	ciphers, err := newCiphers(getenv(keyVariable), getenv(saltVariable))
	if err != nil {
		return err
	}

	opened := false
	for _, v := range values {
		*v = open(ciphers, *v)
		opened = opened || *v != ""
	}
	if !opened {
		return fleet.Errorf(fleet.Invalid, "wrong key: %s and %s decrypt none of the secrets in the database", keyVariable, saltVariable).WithHint(hint)
	}
	return nil
}

// newCiphers returns a cipher for each key that a value may have. Rails 7.1 derives it with SHA-256, and 7.0 did with SHA-1. A file of
// variables may have added quotes or a carriage return; the tag of a value shows which key is right.
func newCiphers(password, salt string) (all []cipher.AEAD, err error) {
	trim := func(s string) string { return strings.Trim(s, " \t\r\n\"'") }
	for _, pair := range slices.Compact([][2]string{{password, salt}, {trim(password), trim(salt)}}) {
		for _, digest := range []func() hash.Hash{sha256.New, sha1.New} {
			key, err := pbkdf2.Key(digest, pair[0], []byte(pair[1]), keyIterations, 32)
			if err != nil {
				return nil, err
			}
			block, err := aes.NewCipher(key)
			if err != nil {
				return nil, err
			}
			gcm, err := cipher.NewGCM(block)
			if err != nil {
				return nil, err
			}
			all = append(all, gcm)
		}
	}
	return all, nil
}

// open returns the plain text of a message, or "" if it is damaged or has another key.
func open(ciphers []cipher.AEAD, stored string) string {
	var m message
	if json.Unmarshal([]byte(stored), &m) != nil {
		return ""
	}
	for _, gcm := range ciphers {
		if len(m.Headers.Nonce) != gcm.NonceSize() || len(m.Headers.Tag) != gcm.Overhead() {
			return ""
		}
		plain, err := gcm.Open(nil, m.Headers.Nonce, slices.Concat(m.Ciphertext, m.Headers.Tag), nil)
		if err == nil && m.Headers.Compressed {
			plain, err = inflate(plain)
		}
		if err == nil && len(plain) <= maxPlainBytes {
			return string(plain)
		}
	}
	return ""
}

func inflate(compressed []byte) ([]byte, error) {
	r, err := zlib.NewReader(bytes.NewReader(compressed))
	if err != nil {
		return nil, err
	}
	return io.ReadAll(io.LimitReader(r, maxPlainBytes+1))
}
