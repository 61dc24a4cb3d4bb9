// Package patches manages the inputs of machine configs: layers of patches and variables, with their history. Renderer renders
// machine configs from the records for the whole program. Layers shows, plans and saves changes.
//
// Each change is tried on every affected server, and then written in one transaction with its event. A change that would break a
// server is rejected or saved as a draft. Package manage decides about other records and tries its changes here. This package
// contacts no server itself, and its reports about patches contain no secrets.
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
