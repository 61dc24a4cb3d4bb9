package install

import (
	"cmp"
	"context"

	"golang.org/x/crypto/ssh"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/remote/rescue"
	"github.com/talos-manager/talos-manager/internal/store"
)

// SSHAccess describes where a user can log in as root.
type SSHAccess struct {
	Address string
	Port    int
	HostKey string // type and key, as in a known_hosts line after the host name
}

// AuthorizeSSHKey lets a user's key log in to the server's current rescue system, until the next boot.
func (o *Operations) AuthorizeSSHKey(ctx context.Context, actor, ref, publicKey string) (SSHAccess, error) {
	key, _, _, _, err := ssh.ParseAuthorizedKey([]byte(publicKey))
	if err != nil {
		return SSHAccess{}, fleet.Errorf(fleet.Invalid, "invalid SSH public key: %w", err).WithHint("pass a key such as the one in ~/.ssh/id_ed25519.pub")
	}
	s, err := o.Store.Server(ctx, ref)
	if err != nil {
		return SSHAccess{}, err
	}
	session, err := o.openLastRescue(ctx, s)
	if err != nil {
		return SSHAccess{}, err
	}
	defer session.Close()
	if err := session.AuthorizeKey(ctx, key); err != nil {
		return SSHAccess{}, err
	}
	access := SSHAccess{Address: s.RescueAddress(), Port: cmp.Or(s.SSHPort(), o.UserSSHPort, o.SSHPort, 22), HostKey: session.KnownHostsKey()}
	return access, o.Audit(ctx, actor, "server.ssh", "server", s.ID, "key "+ssh.FingerprintSHA256(key)+" may log in to the rescue system of "+s.Name)
}

// openLastRescue connects to the rescue system that one of our operations booted last on the server.
func (o *Operations) openLastRescue(ctx context.Context, s fleet.Server) (*rescue.Session, error) {
	hostKeys, err := o.lastHostKeys(ctx, s)
	if err != nil {
		return nil, err
	}
	if len(hostKeys) > 0 || s.Provider == fleet.Manual {
		session, err := o.openRescue(ctx, s, hostKeys)
		if err == nil {
			return session, nil
		}
	}
	return nil, fleet.Errorf(fleet.Refused, "server %s is not running a rescue system that the manager booted", s.Name).
		WithCause(fleet.Cause{Code: fleet.CodeRescueLost}).WithHint("boot one, which stops everything on the server: %s", fleet.Command("server rescue", s.Ref(), "--wait"))
}

// lastHostKeys returns the host keys of the server's last rescue system.
func (o *Operations) lastHostKeys(ctx context.Context, s fleet.Server) ([]string, error) {
	if s.Provider == fleet.Manual {
		return s.HostKeys(), nil
	}
	all, err := o.Store.Operations(ctx, store.OperationFilter{ServerID: s.ID, Limit: 10})
	if err != nil {
		return nil, err
	}

	for _, op := range all {
		boot, _, err := rescueStateKey.Read(ctx, o.Store, op.ID)
		if err != nil {
			return nil, err
		}
		if len(boot.HostKeys) > 0 {
			return boot.HostKeys, nil
		}
	}

	return nil, nil
}
