package seal

import (
	"crypto/cipher"
	"crypto/rand"
	"crypto/sha256"
	"encoding/base64"
	"encoding/hex"
	"fmt"
	"strings"

	"golang.org/x/crypto/argon2"
	"golang.org/x/crypto/chacha20poly1305"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

const (
	idSize              = 8
	passphrasePrefix    = "passphrase:"
	minPassphraseLength = 16 // characters
)

// Key is a master key. It prints as its ID, never as the key itself.
type Key struct {
	bytes [chacha20poly1305.KeySize]byte
}

// NewKey returns a random key.
func NewKey() Key {
	var k Key
	rand.Read(k.bytes[:]) // never fails since Go 1.24
	return k
}

// ParseKey parses 32 bytes in base64 (standard or URL alphabet, padded or not) or hex. It also accepts "passphrase:" and at
// least 16 characters, and derives a key from them with Argon2id. The salt is fixed so that every replica gets the same key,
// which makes a random key the better choice.
func ParseKey(text string) (Key, error) {
	text = strings.TrimSpace(text)
	if passphrase, ok := strings.CutPrefix(text, passphrasePrefix); ok {
		return keyFromPassphrase(strings.TrimSpace(passphrase))
	}
	for _, decode := range []func(string) ([]byte, error){
		hex.DecodeString, base64.StdEncoding.DecodeString, base64.RawStdEncoding.DecodeString,
		base64.URLEncoding.DecodeString, base64.RawURLEncoding.DecodeString,
	} {
		if raw, err := decode(text); err == nil && len(raw) == chacha20poly1305.KeySize {
			return Key{bytes: [chacha20poly1305.KeySize]byte(raw)}, nil
		}
	}
	return Key{}, fleet.Errorf(fleet.Invalid, "a key must be 32 bytes in base64 or hex (got %d characters)", len(text)).
		WithHint("generate one with `openssl rand -base64 32`, or use %s followed by at least %d characters", passphrasePrefix, minPassphraseLength)
}

// ParseBox parses one or more keys separated by commas or newlines; the first is the sealing key. It skips empty lines and
// comments, which start with #.
func ParseBox(text string) (*Box, error) {
	var keys []Key
	for line := range strings.Lines(text) {
		for _, part := range splitKeys(line) {
			if part == "" || part[0] == '#' {
				continue
			}
			k, err := ParseKey(part)
			if err != nil {
				return nil, fmt.Errorf("key %d: %w", len(keys)+1, err)
			}
			keys = append(keys, k)
		}
	}
	if len(keys) == 0 {
		return nil, fleet.Errorf(fleet.Invalid, "no key specified").WithHint("generate one with `openssl rand -base64 32`")
	}
	return NewBox(keys[0], keys[1:]...), nil
}

// splitKeys splits a line at its commas. A comma inside a comment or passphrase belongs to it, unless a key, passphrase or
// comment follows.
func splitKeys(line string) (all []string) {
	for part := range strings.SplitSeq(line, ",") {
		last := len(all) - 1
		if last >= 0 && isCommentOrPassphrase(all[last]) && !isCommentOrPassphrase(part) && !isKey(part) {
			all[last] += "," + part
			continue
		}
		all = append(all, strings.TrimSpace(part))
	}
	for i := range all {
		all[i] = strings.TrimRight(all[i], ", \t\r\n")
	}
	return all
}

func isCommentOrPassphrase(text string) bool {
	text = strings.TrimSpace(text)
	return strings.HasPrefix(text, "#") || strings.HasPrefix(text, passphrasePrefix)
}

func isKey(text string) bool {
	_, err := ParseKey(text)
	return err == nil
}

func keyFromPassphrase(passphrase string) (Key, error) {
	if len(passphrase) < minPassphraseLength {
		return Key{}, fleet.Errorf(fleet.Invalid, "a passphrase of %d characters is too short", len(passphrase)).
			WithHint("use at least %d, or a random key: `openssl rand -base64 32`", minPassphraseLength)
	}
	// RFC 9106 section 4, second recommendation, with 32 MiB instead of 64 to stay small in memory.
	raw := argon2.IDKey([]byte(passphrase), []byte("talos-manager master key v1"), 6, 32*1024, 4, chacha20poly1305.KeySize)
	return Key{bytes: [chacha20poly1305.KeySize]byte(raw)}, nil
}

// ID returns the key's public name, 16 hex digits. The key cannot be computed from it.
func (k Key) ID() string { return hex.EncodeToString(k.rawID()) }

// String returns the ID, so that a key that is logged by mistake stays secret.
func (k Key) String() string { return "key " + k.ID() }

// GoString is like String, for %#v.
func (k Key) GoString() string { return k.String() }

// Base64 returns the secret key itself, in a form that ParseKey accepts.
func (k Key) Base64() string { return base64.StdEncoding.EncodeToString(k.bytes[:]) }

func (k Key) rawID() []byte {
	sum := sha256.Sum256(append([]byte("talos-manager key id\x00"), k.bytes[:]...))
	return sum[:idSize]
}

func (k Key) aead() cipher.AEAD {
	a, err := chacha20poly1305.NewX(k.bytes[:])
	if err != nil {
		panic(err) // only for a key of a wrong size, which the type rules out
	}
	return a
}
