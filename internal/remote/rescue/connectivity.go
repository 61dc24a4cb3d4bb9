package rescue

import (
	"context"
	"net/netip"
	"strings"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

// ClientAddress returns the manager's address as the machine sees it, behind any NAT. It is invalid if sshd does not report it.
func (s *Session) ClientAddress(ctx context.Context) (netip.Addr, error) {
	out, err := s.run(ctx, `echo "$SSH_CONNECTION"`, nil)
	client, _, _ := strings.Cut(out, " ")
	addr, _ := netip.ParseAddr(client)
	return addr.Unmap(), err
}

// IsForbidden sends a HEAD request from the machine, follows redirects, and reports whether the status is 403. A request that
// fails in any other way is not an error.
func (s *Session) IsForbidden(ctx context.Context, url string, onlyIPv4 bool) (bool, error) {
	command := "curl -sIL --max-time 10 -o /dev/null -w '%{http_code}' "
	if onlyIPv4 {
		command += "-4 "
	}
	status, err := s.run(ctx, command+fleet.ShellQuote(url)+" || true", nil)
	return strings.TrimSpace(status) == "403", err
}
