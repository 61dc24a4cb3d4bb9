package access

import (
	"context"
	"crypto/rand"
	"crypto/subtle"
	"encoding/base64"
	"fmt"
	"strings"
	"time"

	"golang.org/x/crypto/argon2"
	"golang.org/x/text/unicode/norm"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

// hashCost holds the parameters of argon2id.
type hashCost struct {
	kibibytes, passes uint32
	lanes             uint8
}

var (
	fullCost  = hashCost{19 << 10, 2, 1} // the minimum of OWASP's Password Storage Cheat Sheet
	cheapCost = hashCost{8, 1, 1}
)

const (
	maxParallelHashes = 2 // each takes its memory
	maxHashWait       = 10 * time.Second
	costFormat        = "$argon2id$v=19$m=%d,t=%d,p=%d$"
)

// prefix returns the start of a hash in the text form of the reference implementation. The salt and the key follow it.
func (c hashCost) prefix() string { return fmt.Sprintf(costFormat, c.kibibytes, c.passes, c.lanes) }

func (a *Access) cost() hashCost {
	if a.CheapHashes {
		return cheapCost
	}
	return fullCost
}

// hashPassword returns the stored form of a password.
func (a *Access) hashPassword(ctx context.Context, password string) (string, error) {
	salt := make([]byte, 16)
	rand.Read(salt)
	return a.hashWith(ctx, password, salt, a.cost())
}

// matchPassword reports whether hash is of password. Without a hash it takes the same time, which so reveals no names.
func (a *Access) matchPassword(ctx context.Context, hash, password string) (bool, error) {
	if len(password) > maxPasswordBytes {
		return false, nil
	}
	if hash == "" {
		_, err := a.hashPassword(ctx, password)
		return false, err
	}

	var cost hashCost
	if _, err := fmt.Sscanf(hash, costFormat, &cost.kibibytes, &cost.passes, &cost.lanes); err != nil {
		return false, fmt.Errorf("read password hash: %w", err)
	}
	saltText, _, _ := strings.Cut(strings.TrimPrefix(hash, cost.prefix()), "$")
	salt, err := base64.RawStdEncoding.DecodeString(saltText)
	if err != nil {
		return false, fmt.Errorf("read password hash: %w", err)
	}
	again, err := a.hashWith(ctx, password, salt, cost)
	return err == nil && subtle.ConstantTimeCompare([]byte(again), []byte(hash)) == 1, err
}

func (a *Access) hashWith(ctx context.Context, password string, salt []byte, cost hashCost) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, maxHashWait)
	defer cancel()
	select {
	case a.hashing <- struct{}{}:
		defer func() { <-a.hashing }()
	case <-ctx.Done():
		return "", fleet.Errorf(fleet.Exhausted, "too many concurrent logins").WithHint("try again in a minute")
	}
	// Keyboards of different systems send an accented letter in different forms.
	key := argon2.IDKey([]byte(norm.NFC.String(password)), salt, cost.passes, cost.kibibytes, cost.lanes, 32)
	return cost.prefix() + base64.RawStdEncoding.EncodeToString(salt) + "$" + base64.RawStdEncoding.EncodeToString(key), nil
}
