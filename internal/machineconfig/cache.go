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

// Cache renders and keeps what it rendered, by the hash of every input: it is never stale. What is refused is
// kept as well, with the reason. It is safe for concurrent use; callers that ask for the same config at once share one rendering.
type Cache struct {
	maker        *maker
	texts        *lru[Key, shared]
	refusals     *lru[Key, error]
	judgements   *lru[judgeKey, judgement]
	causes       *lru[causeKey, error]
	flight       singleflight.Group
	hits, misses atomic.Int64
}

// Key is the hash of everything a config is made of.
type Key [sha256.Size]byte

// CacheStats are figures of a cache.
type CacheStats struct {
	Entries      int
	Bytes        int64 // of the texts it keeps, and what it takes to keep them
	Hits, Misses int64
}

// overhead is what an entry takes beside its text: key, list element, map slot, slice.
const overhead = 256

// refusalLimit is how many letters of refusals a cache keeps.
const refusalLimit = 16 << 20

// NewCache makes a cache that keeps so many bytes of configs at most. With 0 it keeps no config, but still what
// configs of one cluster have in common: parsed secrets, generated documents and parsed patches, some 32 MB at most.
func NewCache(limit int64) *Cache {
	return &Cache{
		maker: newMaker(), texts: newLRU[Key, shared](limit), refusals: newLRU[Key, error](refusalLimit),
		judgements: newLRU[judgeKey, judgement](refusalLimit), causes: newLRU[causeKey, error](blameLimit),
	}
}

// Render is as the package's Render. The result is shared: do not change it.
func (c *Cache) Render(in Input) ([]byte, error) { return c.RenderFor(context.Background(), in) }

// RenderFor is Render for somebody who may go away: the search for what is to blame for a refusal ends with ctx.
func (c *Cache) RenderFor(ctx context.Context, in Input) ([]byte, error) {
	r, err := c.render(ctx, in, false)
	return r.text, err
}

// RenderQuick is Render for somebody who holds a lock: ErrUnexplained of what is refused for reasons that nobody has searched for.
func (c *Cache) RenderQuick(in Input) ([]byte, error) {
	r, err := c.render(context.Background(), in, true)
	return r.text, err
}

func (c *Cache) render(ctx context.Context, in Input, inHurry bool) (rendered, error) {
	for {
		r, err := c.renderOnce(ctx, in, inHurry)
		// The caller that rendered it for us, too, is gone, but we are not.
		if (errors.Is(err, context.Canceled) || errors.Is(err, context.DeadlineExceeded)) && ctx.Err() == nil {
			continue
		}
		return r, err
	}
}

func (c *Cache) renderOnce(ctx context.Context, in Input, inHurry bool) (rendered, error) {
	secrets := Key(sha256.Sum256(in.Secrets))
	key := in.key(secrets)
	if text, ok := c.texts.get(key); ok {
		c.hits.Add(1)
		return rendered{key: key, text: text.text()}, nil
	}

	c.misses.Add(1)
	if err, ok := c.refusals.get(key); ok {
		return rendered{}, err
	}
	made, err, _ := c.flight.Do(strconv.FormatBool(inHurry)+string(key[:]), func() (any, error) {
		r, err := c.maker.renderFor(ctx, &in, secrets, inHurry)
		switch {
		case err == nil:
			c.texts.put(key, share(r.text), int64(len(r.text))+overhead)
		case fleet.KindOf(err) == fleet.Invalid:
			c.refusals.put(key, err, int64(len(err.Error()))+overhead)
		}
		r.key = key
		return r, err
	})
	if err != nil {
		return rendered{}, err
	}
	return made.(rendered), nil
}

// Explain is as the package's Explain.
func (c *Cache) Explain(in Input) (Explained, error) { return c.maker.explain(&in) }

// Stats gives the figures as they are now.
func (c *Cache) Stats() CacheStats {
	s := CacheStats{Hits: c.hits.Load(), Misses: c.misses.Load()}
	s.Entries, s.Bytes = c.texts.size()
	return s
}

// Key hashes every field of the input, each with its length, so that no two inputs look alike.
func (in *Input) Key() Key { return in.key(sha256.Sum256(in.Secrets)) }

func (in *Input) key(secrets Key) Key {
	h := sha256.New()
	h.Write(secrets[:])
	for _, field := range []string{
		in.Server, in.ClusterName, in.Endpoint, in.TalosVersion, in.KubernetesVersion,
		string(in.Role), in.InstallImage, in.InstallDisk, in.EphemeralDisk,
	} {
		write(h, field)
	}

	if in.Issuer != "" {
		write(h, "issuer")
		write(h, in.Issuer)
	}
	if in.Form != "" {
		write(h, "form")
		write(h, in.Form)
	}
	if in.KubeSpan {
		write(h, "KubeSpan")
	}
	if in.Ahead.Version != "" {
		write(h, "ahead")
		write(h, in.Ahead.Version)
		write(h, strings.Join(in.Ahead.Components, " "))
	}

	if len(in.Accepts) > 0 {
		write(h, "accepts")
		write(h, string(in.Accepts))
	}
	if in.InstallsItself {
		write(h, "installs itself")
	}
	if in.NextKubernetes != "" {
		write(h, "next Kubernetes")
		write(h, in.NextKubernetes)
	}
	if in.FixedName {
		write(h, "fixed name")
	}
	if in.Unchecked {
		write(h, "unchecked")
	}
	for _, p := range in.Patches {
		write(h, "patch")
		write(h, p.Name)
		write(h, p.Text)
	}

	for _, name := range slices.Sorted(maps.Keys(in.Variables)) {
		write(h, "variable")
		write(h, name)
		write(h, in.Variables[name])
	}
	return Key(h.Sum(nil))
}

func write(h hash.Hash, field string) {
	writeLength(h, len(field))
	h.Write([]byte(field))
}

func writeLength(h hash.Hash, n int) {
	var length [8]byte
	binary.BigEndian.PutUint64(length[:], uint64(n))
	h.Write(length[:])
}
