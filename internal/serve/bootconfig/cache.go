package bootconfig

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"runtime"
	"sync"
	"time"

	"github.com/talos-manager/talos-manager/internal/base/panics"
	"github.com/talos-manager/talos-manager/internal/base/wait"
	"github.com/talos-manager/talos-manager/internal/store"
)

// configCache holds configs rendered in advance. It need not be exact, because the store rejects stale ones.
type configCache struct {
	mu      sync.RWMutex
	configs map[codeHash]*renderedConfig
	bytes   int
}

// codeHash is the SHA-256 of a one-time code.
type codeHash [sha256.Size]byte

// parseCodeHash returns false if the server has no code.
func parseCodeHash(code store.ConfigCode) (h codeHash, ok bool) {
	b, err := hex.DecodeString(code.CodeHash)
	if code.NoCode || err != nil || len(b) != len(h) {
		return h, false
	}
	return codeHash(b), true
}

// maxCacheBytes holds about ten thousand configs. Further ones are rendered on request.
const maxCacheBytes = 128 << 20

// lookup returns the unserved config for a request's code and UUID, or nil.
func (c *configCache) lookup(req request) *renderedConfig {
	if req.code == "" {
		return nil
	}
	c.mu.RLock()
	rendered := c.configs[sha256.Sum256([]byte(req.code))]
	c.mu.RUnlock()
	if rendered == nil || rendered.served.Load() || rendered.code.UUID != req.uuid {
		return nil
	}
	return rendered
}

// put stores a config unless the cache is full.
func (c *configCache) put(rendered *renderedConfig) {
	code, ok := parseCodeHash(rendered.code)
	c.mu.Lock()
	defer c.mu.Unlock()
	c.drop(code)
	if !ok || c.bytes+len(rendered.config) > maxCacheBytes {
		return
	}
	if c.configs == nil {
		c.configs = map[codeHash]*renderedConfig{}
	}
	c.configs[code] = rendered
	c.bytes += len(rendered.config)
}

func (c *configCache) drop(code codeHash) {
	if rendered, ok := c.configs[code]; ok {
		c.bytes -= len(rendered.config)
		delete(c.configs, code)
	}
}

// prune evicts the configs of servers that no longer wait, and returns the waiting ones that lack a current config. A served
// config stays until it leaves the list, which may be slightly stale.
func (c *configCache) prune(waiting []store.PendingFetch) (missing []store.ConfigCode) {
	c.mu.Lock()
	defer c.mu.Unlock()
	pending := make(map[codeHash]bool, len(waiting))
	for _, w := range waiting {
		code, ok := parseCodeHash(w.ConfigCode)
		if !ok {
			continue
		}
		pending[code] = true
		if rendered := c.configs[code]; rendered == nil || rendered.code.ID != w.ID || rendered.stamp != w.Stamp {
			missing = append(missing, w.ConfigCode)
		}
	}
	for code := range c.configs {
		if !pending[code] {
			c.drop(code)
		}
	}
	return missing
}

// RunPrerenderer renders configs in advance until ctx ends, so that no server waits for rendering during a boot storm.
func (h *Handler) RunPrerenderer(ctx context.Context) {
	changes := h.Store.Changes(ctx)
	for {
		begun := time.Now()
		if err := h.fillCache(ctx); err != nil && ctx.Err() == nil {
			h.Log.Warn("cannot prerender machine configs", "error", err)
		}
		// Stay idle most of the time, however much changes.
		if !wait.Sleep(ctx, max(time.Second, 10*time.Since(begun))) || !waitForRelevantChange(changes) {
			return
		}
	}
}

// fillCache renders the missing configs. It uses half of the CPUs and leaves the rest for interactive work.
func (h *Handler) fillCache(ctx context.Context) error {
	waiting, err := h.Store.PendingFetches(ctx, h.Now())
	if err != nil {
		return err
	}
	var group panics.ErrGroup
	group.SetLimit(max(1, runtime.GOMAXPROCS(0)/2))
	for _, configCode := range h.cache.prune(waiting) {
		if ctx.Err() != nil {
			break
		}
		group.Go(func() error {
			rendered, err := h.render(ctx, configCode)
			if err != nil { // the server's request will report it
				h.Log.Debug("cannot prerender a machine config", "server", configCode.ServerID, "error", err)
				return nil
			}
			h.cache.put(rendered)
			return nil
		})
	}
	return group.Wait()
}

// waitForRelevantChange waits for a change that can affect a config. It returns false when changes is closed.
func waitForRelevantChange(changes <-chan store.Change) bool {
	for c := range changes {
		switch c.Table {
		case "accounts", "events", "operations", "tokens":
		default:
			return true
		}
	}
	return false
}
