package manage

import (
	"context"
	"fmt"
)

// SealKey describes the key that encrypts stored secrets.
type SealKey struct {
	ID     string // not secret
	Place  string // where the key is stored
	Sealed int    // number of secrets just re-encrypted
}

// RotateSealKey re-encrypts all secrets with a new key.
func (m *Manager) RotateSealKey(ctx context.Context, actor string) (SealKey, error) {
	k, err := m.ChangeSealKey(ctx)
	if err != nil {
		return k, err
	}
	return k, m.Store.Audit(ctx, actor, "seal-key.change", "settings", k.ID, fmt.Sprintf("encrypted %d secrets with key %s", k.Sealed, k.ID))
}
