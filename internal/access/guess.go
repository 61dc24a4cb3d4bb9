package access

import (
	"sync"
	"time"
)

type guessResult int

const (
	guessThrottled guessResult = iota // not checked: too many wrong guesses
	guessWrong
	guessCorrect
)

// Allow a burst of ten wrong guesses, as a person might make, and then one every six seconds.
const (
	guessBurst          = 10
	guessRefillInterval = 6 * time.Second
)

// maxTrackedAddresses limits memory use. Beyond it, all addresses are forgotten.
const maxTrackedAddresses = 10_000

// guessLimiter rate-limits wrong guesses by source. The zero value is ready to use.
type guessLimiter struct {
	mu      sync.Mutex
	buckets map[string]*tokenBucket
}

// tokenBucket holds the wrong guesses that one source has left.
type tokenBucket struct {
	tokens     float64
	refilledAt time.Time
}

// checkGuess checks a guess unless its source is throttled. Guesses are serialized, so parallel requests cannot bypass the limit.
func (g *guessLimiter) checkGuess(source string, now time.Time, isRight func() bool) guessResult {
	g.mu.Lock()
	defer g.mu.Unlock()
	bucket := g.refilledBucket(source, now)
	switch {
	case bucket.tokens < 1:
		return guessThrottled
	case isRight():
		return guessCorrect
	}
	bucket.tokens--
	return guessWrong
}

func (g *guessLimiter) refilledBucket(source string, now time.Time) *tokenBucket {
	if g.buckets == nil || len(g.buckets) > maxTrackedAddresses {
		g.buckets = map[string]*tokenBucket{}
	}
	bucket := g.buckets[source]
	if bucket == nil {
		bucket = &tokenBucket{tokens: guessBurst, refilledAt: now}
		g.buckets[source] = bucket
	}
	bucket.tokens = min(guessBurst, bucket.tokens+max(0, now.Sub(bucket.refilledAt)).Seconds()/guessRefillInterval.Seconds())
	bucket.refilledAt = now
	return bucket
}
