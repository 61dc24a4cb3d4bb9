package bootconfig

// CachedCount returns the number of unserved configs in the cache.
func (h *Handler) CachedCount() int {
	h.cache.mu.Lock()
	defer h.cache.mu.Unlock()
	n := 0
	for _, m := range h.cache.configs {
		if !m.served.Load() {
			n++
		}
	}
	return n
}
