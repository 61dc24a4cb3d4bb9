package records

import (
	"strings"

	"golang.org/x/crypto/ssh"
)

// SSHKey is the public key that rescue systems are booted with.
type SSHKey struct {
	Line        string // in authorized_keys format
	Fingerprint string // SHA256:…
}

func PublicSSHKey(s ssh.Signer) SSHKey {
	if s == nil {
		return SSHKey{}
	}
	return SSHKey{
		Line:        strings.TrimSpace(string(ssh.MarshalAuthorizedKey(s.PublicKey()))) + " talos-manager",
		Fingerprint: ssh.FingerprintSHA256(s.PublicKey()),
	}
}
