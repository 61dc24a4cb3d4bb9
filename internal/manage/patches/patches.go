package patches

import (
	"sync"
	"time"

	"github.com/talos-manager/talos-manager/internal/machineconfig"
	"github.com/talos-manager/talos-manager/internal/store"
)

// Layers reads and changes the layers of patches.
type Layers struct {
	Store *store.Store
	// Renderer is the program's only renderer, so that all users share its cache.
	Renderer *Renderer

	saveMu    sync.Mutex // serializes changes; see save
	throwaway throwawaySecrets
}

func New(r *Renderer) *Layers { return &Layers{Store: r.Store, Renderer: r} }

// throwawaySecrets lazily generates the secrets for trying configs without a cluster.
type throwawaySecrets struct {
	mu      sync.Mutex
	secrets []byte
}

func (s *throwawaySecrets) get(version string) (secrets []byte, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.secrets == nil {
		s.secrets, err = machineconfig.QuickSecrets(version, time.Now())
	}
	return s.secrets, err
}
