package patches

import (
	"context"

	"github.com/talos-manager/talos-manager/internal/redact"
)

// Hider takes the secrets of all clusters and patches out of texts that leave the manager.
func (r *Renderer) Hider(ctx context.Context) (func(text []byte) []byte, error) {
	now, _, err := r.now(ctx)
	if err != nil {
		return nil, err
	}
	k := now.known()
	for _, c := range now.Clusters {
		k.Bundle(c.Secrets, c.AcceptedSecrets)
	}
	for _, c := range now.allContents() {
		k.Contents(c)
	}
	hidden := k.Redactor()
	return func(text []byte) []byte { return []byte(redact.Text(hidden, string(text))) }, nil
}
