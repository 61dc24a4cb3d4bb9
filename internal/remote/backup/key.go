package backup

import (
	"fmt"

	"filippo.io/age"

	"github.com/talos-manager/talos-manager/internal/machineconfig/agekey"
)

// GenerateKey returns the secret and the public half of a new age key.
func GenerateKey() (secret, recipient string, err error) {
	id, err := age.GenerateX25519Identity()
	if err != nil {
		return "", "", err
	}
	return id.String(), id.Recipient().String(), nil
}

// RecipientOf returns the public half of a secret from GenerateKey, or "" for any other text.
func RecipientOf(secret string) string {
	id, err := age.ParseX25519Identity(secret)
	if err != nil {
		return ""
	}
	return id.Recipient().String()
}

// FormatKeyFile returns the file for a secret from GenerateKey, in the format of age-keygen.
func FormatKeyFile(cluster, secret string) []byte {
	return fmt.Appendf(nil, "# Opens the backups of cluster %s. Talos Manager has no copy.\n# public key: %s\n%s\n", cluster, RecipientOf(secret), secret)
}

// CheckKey returns an error unless key is an age or SSH secret key.
func CheckKey(key []byte) error {
	_, err := agekey.ParseIdentities(key)
	return err
}
