package panics

import (
	"sync/atomic"

	"golang.org/x/sync/errgroup"
)

// ErrGroup is an errgroup.Group whose Wait raises the first panic of its goroutines again, so that the caller can
// recover it and never uses a partial result.
type ErrGroup struct {
	group errgroup.Group
	first atomic.Pointer[recovered]
}

// SetLimit makes Go block while n goroutines are active.
func (g *ErrGroup) SetLimit(n int) { g.group.SetLimit(n) }

// Go calls f in a new goroutine.
func (g *ErrGroup) Go(f func() error) {
	g.group.Go(func() error {
		defer func() {
			if value := recover(); value != nil {
				g.first.CompareAndSwap(nil, withStack(value))
			}
		}()
		return f()
	})
}

// Wait waits for all goroutines and returns the first error.
func (g *ErrGroup) Wait() error {
	err := g.group.Wait()
	if r := g.first.Swap(nil); r != nil {
		panic(r)
	}
	return err
}

// WaitGroup is an ErrGroup for functions without a result.
type WaitGroup struct{ group ErrGroup }

// Go calls f in a new goroutine.
func (g *WaitGroup) Go(f func()) {
	g.group.Go(func() error {
		f()
		return nil
	})
}

// Wait waits for all goroutines.
func (g *WaitGroup) Wait() { _ = g.group.Wait() }
