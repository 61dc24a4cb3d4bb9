package rescue

import (
	"context"
	"strings"

	"golang.org/x/crypto/ssh"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

// AuthorizeKey lets another key log in as root until the next boot.
func (s *Session) AuthorizeKey(ctx context.Context, key ssh.PublicKey) error {
	line := strings.TrimSpace(string(ssh.MarshalAuthorizedKey(key)))
	_, err := s.run(ctx, "umask 077; mkdir -p /root/.ssh && echo "+fleet.ShellQuote(line)+" >> /root/.ssh/authorized_keys", nil)
	return err
}

// KnownHostsKey returns the presented host key as it follows the host name in a known_hosts line.
func (s *Session) KnownHostsKey() string {
	return strings.TrimSpace(string(ssh.MarshalAuthorizedKey(s.hostKey)))
}
