// Package seal encrypts secrets before they reach the database, using XChaCha20-Poly1305 with a 32-byte master key.
//
// A sealed value names its key, so keys can be rotated: a Box seals with its first key and opens with any. A value is bound to
// where it is stored (associated data: table, column, id), so it does not open after being moved to another row. Opening fails
// for a missing key, a changed byte or a different location.
//
// The layout is
//
//	1 byte version (1) | 8 bytes key id | 24 bytes nonce | ciphertext and 16 bytes tag
//
// Nonces are random; at 24 bytes they do not repeat in the life of any key.
package seal

import (
	"crypto/hkdf"
	"crypto/rand"
	"crypto/sha256"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/crypto/chacha20poly1305"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

const (
	version    = 1
	headerSize = 1 + idSize
	minSize    = headerSize + chacha20poly1305.NonceSizeX + chacha20poly1305.Overhead
)

// Box seals and opens values with a set of keys. The keys can be replaced while it is in use.
type Box struct {
	ring atomic.Pointer[keyRing]

	mu         sync.Mutex
	reload     func() (*Box, error) // reads the current keys from their source; nil if they never change
	lastReload time.Time
}

// keyRing is an immutable set of keys.
type keyRing struct {
	sealing Key
	keys    map[string]Key // by id
}

// NewBox returns a box that seals with the first key and opens with any of them.
func NewBox(sealing Key, older ...Key) *Box {
	r := &keyRing{sealing: sealing, keys: map[string]Key{sealing.ID(): sealing}}
	for _, k := range older {
		r.keys[k.ID()] = k
	}
	b := &Box{}
	b.ring.Store(r)
	return b
}

// ReplaceKeys replaces the box's keys with the keys of other.
func (b *Box) ReplaceKeys(other *Box) { b.ring.Store(other.ring.Load()) }

// SetReloader makes the box reload its keys when a value names an unknown key, because they may have been rotated at their source.
func (b *Box) SetReloader(reload func() (*Box, error)) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.reload = reload
}

const minReloadInterval = 5 * time.Second

// findOrReloadKey returns the key with this ID, reloading the keys if it is unknown.
func (b *Box) findOrReloadKey(id string) (Key, bool) {
	if k, ok := b.ring.Load().keys[id]; ok {
		return k, true
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.reload != nil && time.Since(b.lastReload) > minReloadInterval {
		b.lastReload = time.Now()
		if reloaded, err := b.reload(); err == nil {
			b.ReplaceKeys(reloaded)
		}
	}
	k, ok := b.ring.Load().keys[id]
	return k, ok
}

// KeyID returns the ID of the sealing key.
func (b *Box) KeyID() string { return b.ring.Load().sealing.ID() }

// Seal encrypts plain and binds it to storedAt, the location of the value. It cannot fail. Equal inputs give different outputs.
func (b *Box) Seal(plain []byte, storedAt string) []byte {
	sealing := b.ring.Load().sealing
	header := append([]byte{version}, sealing.rawID()...)
	nonce := make([]byte, chacha20poly1305.NonceSizeX)
	rand.Read(nonce) // never fails since Go 1.24
	out := make([]byte, 0, minSize+len(plain))
	out = append(append(out, header...), nonce...)
	return sealing.aead().Seal(out, nonce, plain, associatedData(header, storedAt))
}

// Open decrypts a value that was sealed with the same storedAt. Its errors name the missing key, or say that the value was
// changed or moved.
func (b *Box) Open(sealed []byte, storedAt string) ([]byte, error) {
	id, err := KeyIDOf(sealed)
	if err != nil {
		return nil, fmt.Errorf("decrypt %s: %w", storedAt, err)
	}
	key, ok := b.findOrReloadKey(id)
	if !ok {
		return nil, fleet.Errorf(fleet.Invalid, "decrypt %s: it was encrypted with key %s, which is not a configured key (%s)",
			storedAt, id, strings.Join(b.keyIDs(), ", ")).
			WithHint("add key %s as another line of the key file, or after a comma in the setting", id)
	}
	header, rest := sealed[:headerSize], sealed[headerSize:]
	nonce, ciphertext := rest[:chacha20poly1305.NonceSizeX], rest[chacha20poly1305.NonceSizeX:]
	plain, err := key.aead().Open(nil, nonce, ciphertext, associatedData(header, storedAt))
	if err != nil {
		return nil, fleet.Errorf(fleet.Internal, "decrypt %s: the value was modified, or belongs to another record (key %s)", storedAt, id).
			WithHint("restore this record from a backup, or enter the secret again")
	}
	return plain, nil
}

// UsesCurrentKey reports whether sealed was made with the sealing key. If not, it should be sealed again.
func (b *Box) UsesCurrentKey(sealed []byte) bool {
	id, err := KeyIDOf(sealed)
	return err == nil && id == b.KeyID()
}

// KeyIDOf returns the ID of the key that a sealed value needs.
func KeyIDOf(sealed []byte) (string, error) {
	if len(sealed) < minSize {
		return "", fleet.Errorf(fleet.Internal, "invalid encrypted value: only %d bytes", len(sealed))
	}
	if sealed[0] != version {
		return "", fleet.Errorf(fleet.Internal, "not an encrypted value of version %d: the first byte is %d", version, sealed[0])
	}
	return fmt.Sprintf("%x", sealed[1:headerSize]), nil
}

// DeriveKey derives a key for another purpose from the sealing key. It is the same on every replica, and changes with a rotation.
func (b *Box) DeriveKey(purpose string) []byte {
	sealing := b.ring.Load().sealing
	key, err := hkdf.Key(sha256.New, sealing.bytes[:], nil, "talos-manager "+purpose, sha256.Size)
	if err != nil {
		panic(err) // lengths are constants
	}
	return key
}

func (b *Box) keyIDs() []string {
	ids := []string{b.KeyID()}
	for id := range b.ring.Load().keys {
		if id != b.KeyID() {
			ids = append(ids, id)
		}
	}
	return ids
}

// associatedData authenticates the header together with the location.
func associatedData(header []byte, storedAt string) []byte {
	return append(append([]byte{}, header...), storedAt...)
}
