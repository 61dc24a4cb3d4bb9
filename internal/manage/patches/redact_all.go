package patches

import (
	"context"

	"github.com/talos-manager/talos-manager/internal/machineconfig/redact"
)

// RedactFunc returns a function that removes the secrets of all clusters and patches from text that leaves the manager.
func (r *Renderer) RedactFunc(ctx context.Context) (func(text []byte) []byte, error) {
	snap, _, err := r.currentSnapshot(ctx)
	if err != nil {
		return nil, err
	}
	secrets := snap.newSecretSet()
	for _, c := range snap.whole.Clusters {
		secrets.AddBundles(c.Secrets, c.AcceptedSecrets)
	}
	for _, c := range snap.allContents() {
		secrets.AddContents(c)
	}
	redactor := secrets.Redactor()
	return func(text []byte) []byte { return []byte(redact.Text(redactor, string(text))) }, nil
}
