package machineconfig

import (
	"context"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"hash"
	"maps"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"

	"golang.org/x/sync/singleflight"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

// Cache renders machine configs and caches the results, including rejections. Entries are keyed by a hash of the whole input, so
// they are never stale. Cache is safe for concurrent use, and concurrent requests for the same config share one rendering.
type Cache struct {
	renderer     *renderer
	texts        *lru[Key, internedText]
	rejections   *lru[Key, error]
	checkResults *lru[checkKey, checkOutcome]
	causes       *lru[causeKey, error]
	networks     *lru[Key, fleet.NodeNetwork]
	flight       singleflight.Group
	hits, misses atomic.Int64
}

// Key is the hash of an Input.
type Key [sha256.Size]byte

type CacheStats struct {
	Entries      int
	Bytes        int64 // size of the cached texts plus overhead
	Hits, Misses int64
}

// entryOverhead is the size of a cache entry without its text: key, list element, map slot and slice header.
const entryOverhead = 256

const (
	maxRejectionCacheBytes = 16 << 20
	maxCachedNetworks      = 20_000
)

// NewCache returns a cache that holds at most maxBytes of rendered configs. Even with 0 it caches what the configs of a cluster
// share (parsed secrets, generated documents and parsed patches), up to about 32 MB.
func NewCache(maxBytes int64) *Cache {
	return &Cache{
		renderer: newRenderer(), texts: newLRU[Key, internedText](maxBytes), rejections: newLRU[Key, error](maxRejectionCacheBytes),
		checkResults: newLRU[checkKey, checkOutcome](maxRejectionCacheBytes), causes: newLRU[causeKey, error](maxCulpritCacheBytes),
		networks: newLRU[Key, fleet.NodeNetwork](maxCachedNetworks),
	}
}

// Render is the cached form of the package's Render. The caller must not modify the result.
func (c *Cache) Render(in Input) ([]byte, error) { return c.RenderContext(context.Background(), in) }

// RenderContext is like Render, but ctx cancels it between patches, and in the search for the cause of a rejection.
func (c *Cache) RenderContext(ctx context.Context, in Input) ([]byte, error) {
	r, err := c.render(ctx, in, false)
	return r.text, err
}

// RenderQuick is like Render for callers that hold a lock. Instead of searching for the cause of a rejection, it returns
// ErrNotDiagnosed unless the cause is cached.
func (c *Cache) RenderQuick(in Input) ([]byte, error) {
	r, err := c.render(context.Background(), in, true)
	return r.text, err
}

func (c *Cache) render(ctx context.Context, in Input, quick bool) (renderResult, error) {
	for {
		r, err := c.renderOnce(ctx, in, quick)
		// The caller whose rendering we shared was canceled, but our context is still live.
		if (errors.Is(err, context.Canceled) || errors.Is(err, context.DeadlineExceeded)) && ctx.Err() == nil {
			continue
		}
		return r, err
	}
}

func (c *Cache) renderOnce(ctx context.Context, in Input, quick bool) (renderResult, error) {
	secrets := Key(sha256.Sum256(in.Secrets))
	key := in.key(secrets)
	if text, ok := c.texts.get(key); ok {
		c.hits.Add(1)
		return renderResult{key: key, text: text.text()}, nil
	}

	c.misses.Add(1)
	attempt := in.attemptKey(key)
	if err, ok := c.rejections.get(attempt); ok {
		return renderResult{}, err
	}
	result, err, _ := c.flight.Do(strconv.FormatBool(quick)+string(attempt[:]), func() (any, error) {
		r, err := c.renderer.renderContext(ctx, &in, secrets, quick)
		switch {
		case err == nil:
			c.texts.put(key, internText(r.text), int64(len(r.text))+entryOverhead)
		case fleet.KindOf(err) == fleet.Invalid:
			c.rejections.put(attempt, err, int64(len(err.Error()))+entryOverhead)
		}
		r.key = key
		return r, err
	})
	if err != nil {
		return renderResult{}, err
	}
	return result.(renderResult), nil
}

// Explain is like the package's Explain, but reuses cached secrets and patches.
func (c *Cache) Explain(in Input) (Explanation, error) { return c.renderer.explain(&in) }

func (c *Cache) Stats() CacheStats {
	s := CacheStats{Hits: c.hits.Load(), Misses: c.misses.Load()}
	s.Entries, s.Bytes = c.texts.size()
	return s
}

// Key hashes the input. Each field is prefixed with its length, so different inputs cannot produce the same bytes.
func (in *Input) Key() Key { return in.key(sha256.Sum256(in.Secrets)) }

func (in *Input) key(secrets Key) Key {
	h := sha256.New()
	h.Write(secrets[:])
	for _, field := range []string{
		in.Server, in.ClusterName, in.Endpoint, in.TalosVersion, in.KubernetesVersion,
		string(in.Role), in.InstallImage, in.InstallDisk, in.EphemeralDisk,
	} {
		hashField(h, field)
	}

	if in.Issuer != "" {
		hashField(h, "issuer")
		hashField(h, in.Issuer)
	}
	if in.Form != "" {
		hashField(h, "form")
		hashField(h, in.Form)
	}
	if in.KubeSpan {
		hashField(h, "KubeSpan")
	}
	if in.DropRuleCopies {
		hashField(h, "drop rule copies")
	}
	if in.Ingress.Hash != "" {
		hashField(h, "ingress")
		hashField(h, in.Ingress.Hash)
	}
	if in.Ahead.Version != "" {
		hashField(h, "ahead")
		hashField(h, in.Ahead.Version)
		hashField(h, strings.Join(in.Ahead.Components, " "))
	}

	if len(in.AcceptedCAs) > 0 {
		hashField(h, "accepts")
		hashField(h, string(in.AcceptedCAs))
	}
	if in.InstallSelector != "" {
		hashField(h, "selector")
		hashField(h, in.InstallSelector)
	}
	if in.SelfInstall {
		hashField(h, "installs itself")
	}
	if in.NextKubernetes != "" {
		hashField(h, "next Kubernetes")
		hashField(h, in.NextKubernetes)
	}
	if in.EnforceNodeName {
		hashField(h, "fixed name")
	}
	if in.SkipValidation {
		hashField(h, "unchecked")
	}
	for _, p := range in.Patches {
		hashField(h, "patch")
		hashField(h, p.Name)
		hashField(h, p.Text)
	}

	for _, name := range slices.Sorted(maps.Keys(in.Variables)) {
		hashField(h, "variable")
		hashField(h, name)
		hashField(h, in.Variables[name])
	}
	return Key(h.Sum(nil))
}

// attemptKey extends the input's key for rejections: a patch may pass as a stored one, and fail as a new one.
func (in *Input) attemptKey(key Key) Key {
	text := key[:]
	for _, p := range in.Patches {
		text = strconv.AppendBool(text, in.StoredPatches[p.Name])
	}
	return sha256.Sum256(text)
}

func hashField(h hash.Hash, field string) {
	hashLength(h, len(field))
	h.Write([]byte(field))
}

func hashLength(h hash.Hash, n int) {
	var length [8]byte
	binary.BigEndian.PutUint64(length[:], uint64(n))
	h.Write(length[:])
}
