package provider

import (
	"crypto/md5" //nolint:gosec // the fingerprint that both APIs use as a key's identity
	"encoding/hex"

	"golang.org/x/crypto/ssh"
)

// KeyName is the name under which our public key is uploaded. The reference application uses the same name.
const KeyName = "talos-manager"

// FallbackKeyName returns the name to use if another key already has name, so that an install does not fail over a name. Its
// suffix is the start of the key's fingerprint, so it is stable.
func FallbackKeyName(name string, key ssh.PublicKey) string {
	sum := md5.Sum(key.Marshal()) //nolint:gosec // see above
	return name + "-" + hex.EncodeToString(sum[:4])
}
