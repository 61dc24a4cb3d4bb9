package store

import (
	"context"
	"time"
)

// SSHKey is the key that logs in to rescue systems.
type SSHKey struct {
	Public    string // authorized_keys line
	Private   []byte // PEM; sealed in the store
	CreatedAt time.Time
}

const sshKeyName = "talos-manager"

// EnsureSSHKey returns the key, and first generates it if there is none. Replicas that do so at once all get the same key.
func (s *Store) EnsureSSHKey(ctx context.Context, generate func() (SSHKey, error)) (SSHKey, error) {
	k, found, err := s.readSSHKey(ctx)
	if err != nil || found {
		return k, err
	}
	if k, err = generate(); err != nil {
		return SSHKey{}, err
	}
	err = s.write(ctx, "store the SSH key", func(t *tx) error {
		_, err := t.ExecContext(ctx, `
			INSERT INTO ssh_keys (name, public, private, created_at) VALUES ($1, $2, $3, $4) ON CONFLICT (name) DO NOTHING`,
			sshKeyName, k.Public, s.seal(k.Private, "ssh_keys", "private", sshKeyName), toMicros(s.now()))
		t.markChanged("settings", "ssh-key")
		return err
	})
	if err != nil {
		return SSHKey{}, err
	}
	k, _, err = s.readSSHKey(ctx)
	return k, err
}

func (s *Store) readSSHKey(ctx context.Context) (SSHKey, bool, error) {
	all, err := queryAll(ctx, s.reader, func(r row) (k SSHKey, err error) {
		var name string
		err = r.Scan(&name, &k.Public, s.scanSealed(&k.Private, "ssh_keys", "private", &name), timeAdapter{&k.CreatedAt})
		return k, err
	}, `SELECT name, public, private, created_at FROM ssh_keys WHERE name = $1`, sshKeyName)
	if err != nil || len(all) == 0 {
		return SSHKey{}, false, s.wrapError("read the SSH key", err)
	}
	return all[0], true, nil
}
