package mirror

import (
	"cmp"
	"encoding/json"
	"errors"
	"io/fs"
	"log/slog"
	"maps"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"github.com/opencontainers/go-digest"
	v1 "github.com/opencontainers/image-spec/specs-go/v1"
	"golang.org/x/sync/singleflight"

	"github.com/talos-manager/talos-manager/internal/base/atomicfile"
)

const (
	maxImages = 5000 // beyond this, the least recently used are dropped
	maxTags   = 50   // per image
)

// catalog records, in a file, each image's tags as last reported by its registry, and how much was served to nodes.
type catalog struct {
	path     string
	log      *slog.Logger
	inFlight singleflight.Group

	mu     sync.Mutex
	images map[string]*catalogEntry
	dirty  bool
}

// catalogEntry holds the tags and statistics of one repository.
type catalogEntry struct {
	Tags         map[string]tagInfo `json:"tags,omitempty"`
	ServedBytes  int64              `json:"given,omitempty"`   // to nodes
	FetchedBytes int64              `json:"fetched,omitempty"` // from the registry
	LastRequest  time.Time          `json:"last,omitzero"`
	Failure      string             `json:"lacked,omitempty"` // why the last request of a node failed

	FailedAt time.Time `json:"lackedAt,omitzero"`
}

type tagInfo struct {
	Type      string          `json:"type"`
	Digest    digest.Digest   `json:"digest"`
	Size      int64           `json:"size"`
	CheckedAt time.Time       `json:"asked"` // last lookup at the registry
	LastUsed  time.Time       `json:"used"`
	Data      json.RawMessage `json:"data,omitempty"` // a list of referrers
}

// openCatalog loads the catalog from dir. If the file is unreadable it starts empty, because serving nodes matters more.
func openCatalog(dir string, log *slog.Logger) *catalog {
	c := &catalog{path: filepath.Join(dir, "known.json"), log: log, images: map[string]*catalogEntry{}}
	text, err := os.ReadFile(c.path)
	if err == nil {
		err = json.Unmarshal(text, &c.images)
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		log.Warn("the catalog of the registry cache is lost", "error", err)
	}
	if c.images == nil {
		c.images = map[string]*catalogEntry{}
	}
	maps.DeleteFunc(c.images, func(_ string, e *catalogEntry) bool { return e == nil })
	return c
}

// save writes the catalog to disk if it has changed.
func (c *catalog) save() {
	c.mu.Lock()
	if !c.dirty {
		c.mu.Unlock()
		return
	}
	c.trim()
	text, err := json.Marshal(c.images)
	c.dirty = false
	c.mu.Unlock()
	if err == nil {
		err = os.MkdirAll(filepath.Dir(c.path), 0o700)
	}
	if err == nil {
		err = atomicfile.WriteUnsynced(c.path, text)
	}
	if err != nil {
		c.log.Warn("the catalog of the registry cache cannot be saved", "error", err)
	}
}

// trim drops the least recently used images and tags beyond the limits. c.mu must be held.
func (c *catalog) trim() {
	if excess := len(c.images) - maxImages; excess > 0 {
		oldest := slices.SortedFunc(maps.Keys(c.images), func(x, y string) int { return c.images[x].LastRequest.Compare(c.images[y].LastRequest) })
		for _, name := range oldest[:excess] {
			delete(c.images, name)
		}
	}
	for _, e := range c.images {
		if excess := len(e.Tags) - maxTags; excess > 0 {
			for _, tag := range e.tagsByLastUse()[maxTags:] {
				delete(e.Tags, tag)
			}
		}
	}
}

// tagsByLastUse returns the tags, most recently used first.
func (e *catalogEntry) tagsByLastUse() []string {
	return slices.SortedFunc(maps.Keys(e.Tags), func(x, y string) int {
		return cmp.Or(e.Tags[y].LastUsed.Compare(e.Tags[x].LastUsed), cmp.Compare(x, y))
	})
}

// update calls fn on an image's entry, which it creates if necessary.
func (c *catalog) update(image string, fn func(*catalogEntry)) {
	c.mu.Lock()
	defer c.mu.Unlock()
	e := c.images[image]
	if e == nil {
		e = &catalogEntry{}
		c.images[image] = e
	}
	fn(e)
	c.dirty = true
}

// resolveOnce shares one call of resolve among concurrent callers with the same key.
func (c *catalog) resolveOnce(key string, resolve func() (v1.Descriptor, error)) (v1.Descriptor, error) {
	d, err, _ := c.inFlight.Do(key, func() (any, error) { return resolve() })
	return d.(v1.Descriptor), err
}

// lookupTag returns a tag's cached descriptor and the time when the registry reported it, and marks the tag as used.
func (c *catalog) lookupTag(image, tag string, now time.Time) (d v1.Descriptor, checkedAt time.Time) {
	c.mu.Lock()
	defer c.mu.Unlock()
	e := c.images[image]
	if e == nil {
		return d, checkedAt
	}
	t, ok := e.Tags[tag]
	if !ok {
		return d, checkedAt
	}
	t.LastUsed = now
	e.Tags[tag] = t
	return v1.Descriptor{MediaType: t.Type, Digest: t.Digest, Size: t.Size, Data: t.Data}, t.CheckedAt
}

func (c *catalog) storeTag(image, tag string, d v1.Descriptor, now time.Time) {
	c.update(image, func(e *catalogEntry) {
		if e.Tags == nil {
			e.Tags = map[string]tagInfo{}
		}
		e.Tags[tag] = tagInfo{d.MediaType, d.Digest, d.Size, now, now, d.Data}
	})
}

// recordServed counts n bytes served to a node and clears the last failure.
func (c *catalog) recordServed(image string, n int64, now time.Time) {
	c.update(image, func(e *catalogEntry) {
		e.ServedBytes, e.LastRequest, e.Failure, e.FailedAt = e.ServedBytes+n, now, "", time.Time{}
	})
}

func (c *catalog) recordFailure(image, reason string, now time.Time) {
	c.update(image, func(e *catalogEntry) { e.LastRequest, e.Failure, e.FailedAt = now, reason, now })
}

// RecordFetch counts n bytes downloaded from a registry.
func (m *Mirror) RecordFetch(source string, n int64) {
	sourceURL, err := url.Parse(source)
	if err != nil {
		return
	}
	if u, repository, _ := m.splitUpstreamURL(sourceURL); u != nil {
		m.catalog.update(upstreamRepo{u, repository}.String(), func(e *catalogEntry) { e.FetchedBytes += n })
	}
}
