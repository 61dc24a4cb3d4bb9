package access

import (
	"context"
	"sync"
	"time"
)

type guessResult int

const (
	guessThrottled guessResult = iota // not checked: too many wrong guesses
	guessWrong
	guessCorrect
)

// guessRate allows a burst of wrong guesses, as a person might make, and then one after each interval.
type guessRate struct {
	burst    int
	interval time.Duration
}

var (
	addressRate = guessRate{10, 6 * time.Second}
	personRate  = guessRate{10, 5 * time.Minute} // slow enough for codes of six digits
	// adminRate counts the guesses at the first administrator's password from all addresses.
	adminRate = guessRate{100, time.Second}
)

// maxTrackedAddresses limits memory use. Beyond it, all addresses are forgotten.
const maxTrackedAddresses = 10_000

// guessLimiter rate-limits wrong guesses by source. The zero value is ready to use.
type guessLimiter struct {
	mu      sync.Mutex
	buckets map[string]*tokenBucket
	admin   tokenBucket
}

// tokenBucket holds the wrong guesses that one source has left. The zero value is full.
type tokenBucket struct {
	tokens     float64
	refilledAt time.Time
}

func (b *tokenBucket) refill(rate guessRate, now time.Time) {
	b.tokens = min(float64(rate.burst), b.tokens+max(0, now.Sub(b.refilledAt)).Seconds()/rate.interval.Seconds())
	b.refilledAt = now
}

// checkGuess checks a guess at the first administrator's password, unless its address is throttled. Guesses are serialized, so
// parallel requests cannot bypass the limit.
//
// Scripts send this password without cookies, so a limit for all addresses together would lock them out. Beyond adminRate, each
// wrong guess costs its address a minute instead.
func (g *guessLimiter) checkGuess(address string, now time.Time, isRight func() bool) guessResult {
	g.mu.Lock()
	defer g.mu.Unlock()
	bucket := g.refilledBucket(address, addressRate, now)
	switch {
	case bucket.tokens < 1:
		return guessThrottled
	case isRight():
		return guessCorrect
	}

	bucket.tokens--
	if g.admin.refill(adminRate, now); g.admin.tokens < 1 {
		bucket.tokens = 1 - float64(time.Minute/addressRate.interval)
	}
	g.admin.tokens = max(0, g.admin.tokens-1)
	return guessWrong
}

// add changes the guesses that a source has left by n, and reports whether it could.
func (g *guessLimiter) add(source string, rate guessRate, now time.Time, n float64) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	bucket := g.refilledBucket(source, rate, now)
	if n < 0 && bucket.tokens+n < 0 {
		return false
	}
	bucket.tokens += n
	return true
}

func (g *guessLimiter) refilledBucket(source string, rate guessRate, now time.Time) *tokenBucket {
	if g.buckets == nil || len(g.buckets) > maxTrackedAddresses {
		g.buckets = map[string]*tokenBucket{}
	}
	bucket := g.buckets[source]
	if bucket == nil {
		bucket = &tokenBucket{}
		g.buckets[source] = bucket
	}
	bucket.refill(rate, now)
	return bucket
}

// guessSource is something that guesses at a person's login count against.
type guessSource struct {
	limiter *guessLimiter
	name    string
	rate    guessRate
}

// tryGuess checks a guess unless one of its sources is throttled. A check is slow, so the guess is counted before it and given
// back if it was right. It is counted in the store for all replicas, and in memory for the time when the store cannot be written.
func (a *Access) tryGuess(ctx context.Context, sources []guessSource, isRight func() (bool, error)) (guessResult, error) {
	counting := context.WithoutCancel(ctx) // hanging up must not skip the count
	for _, s := range sources {
		if !s.limiter.add(s.name, s.rate, a.now(), -1) {
			return guessThrottled, nil
		}
		if ok, err := a.store.TakeGuess(counting, s.name, s.rate.burst, s.rate.interval, a.now()); !ok && err == nil {
			return guessThrottled, nil
		}
	}
	if right, err := isRight(); !right || err != nil {
		return guessWrong, err
	}

	for _, s := range sources {
		s.limiter.add(s.name, s.rate, a.now(), 1)
		_ = a.store.ReturnGuess(counting, s.name, s.rate.interval) // otherwise it comes back after its interval
	}
	return guessCorrect, nil
}
