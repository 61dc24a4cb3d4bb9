// Package agekey parses the public and secret keys of age, and the SSH keys that age accepts. Its errors never quote a secret key.
package agekey

import (
	"bytes"
	"regexp"
	"strings"

	"filippo.io/age"
	"filippo.io/age/agessh"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/machineconfig/incoming"
)

// ParseRecipient parses an age or SSH public key.
func ParseRecipient(text string) (age.Recipient, error) {
	text = strings.TrimSpace(text)
	if strings.HasPrefix(text, "ssh-") {
		r, err := agessh.ParseRecipient(text)
		if err != nil {
			return nil, fleet.Errorf(fleet.Invalid, "the recipient is not an SSH key that age supports: %w", err).WithHint("use an ed25519 or RSA key, or one from age-keygen")
		}
		return r, nil
	}
	if ContainsSecret(text) {
		return nil, fleet.Errorf(fleet.Invalid, "this is the recipient's secret key").WithHint("pass the public key instead: age-keygen -y KEYFILE prints it; for SSH, use the .pub file")
	}
	all, err := age.ParseRecipients(strings.NewReader(text))
	if err != nil || len(all) != 1 {
		return nil, fleet.Errorf(fleet.Invalid, "the recipient is not an age or SSH public key").
			WithHint("pass a line that begins with age1, ssh-ed25519 or ssh-rsa, from an SSH .pub file or age-keygen -y KEYFILE (in the age package)")
	}
	return all[0], nil
}

// ContainsSecret reports whether text contains the start of an age or SSH secret key.
func ContainsSecret(text string) bool {
	text = strings.ToUpper(text)
	return strings.Contains(text, "AGE-SECRET-KEY-") || strings.Contains(text, "PRIVATE KEY-----")
}

// ageSecretPattern matches an age secret key anywhere in a text. Password managers and editors add quotes and markup, and join lines.
var ageSecretPattern = regexp.MustCompile(`(?i)AGE-SECRET-KEY-(PQ-)?1[0-9A-Z]+`)

// ParseIdentities reads a key file in any usual encoding. Its errors never quote the file; those of age do.
func ParseIdentities(key []byte) (all []age.Identity, err error) {
	key = incoming.Normalize(key)
	if bytes.Contains(key, []byte("PRIVATE KEY-----")) {
		id, err := agessh.ParseIdentity([]byte(RestoreLineEnds(string(key))))
		if err != nil {
			return nil, fleet.Errorf(fleet.Invalid, "the SSH key cannot be used: %w", err).WithHint("if it has a passphrase, remove that: ssh-keygen -p")
		}
		return []age.Identity{id}, nil
	}

	for _, secret := range ageSecretPattern.FindAll(key, -1) {
		if ids, err := age.ParseIdentities(bytes.NewReader(bytes.ToUpper(secret))); err == nil {
			all = append(all, ids...)
		}
	}
	switch {
	case len(all) > 0:
		return all, nil
	case ContainsSecret(string(key)):
		return nil, fleet.Errorf(fleet.Invalid, "the secret key is incomplete or has an invalid character").WithHint("copy its whole line again")
	}
	return nil, fleet.Errorf(fleet.Invalid, "this is not an age or SSH secret key").WithHint("use the saved key: it has a line that begins with AGE-SECRET-KEY-")
}

// pemBlock matches a PEM block without headers. Headers have colons, and mean that the key has a passphrase.
var pemBlock = regexp.MustCompile(`(-----BEGIN [A-Z0-9 ]+-----)([^:-]*)(-----END [A-Z0-9 ]+-----)`)

// RestoreLineEnds repairs a private SSH key whose line ends have become blanks or the two characters \n, as they do in a form
// field, an unquoted shell variable or an env file.
func RestoreLineEnds(key string) string {
	key = strings.NewReplacer(`\r`, "", `\n`, "\n").Replace(key)
	m := pemBlock.FindStringSubmatch(key)
	if m == nil {
		return key + "\n"
	}
	return m[1] + "\n" + strings.Join(strings.Fields(m[2]), "\n") + "\n" + m[3] + "\n"
}
