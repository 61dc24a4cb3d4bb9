package operation

import "github.com/talos-manager/talos-manager/internal/base/panics"

// MaxParallelQueries limits how many nodes are queried at once.
const MaxParallelQueries = 32

// ForEachParallel calls do for 0 to n-1, starting the calls in order, at most MaxParallelQueries at a time, and waits for all of them.
func ForEachParallel(n int, do func(i int)) {
	var wg panics.WaitGroup
	slots := make(chan struct{}, MaxParallelQueries)
	for i := range n {
		slots <- struct{}{}
		wg.Go(func() {
			defer func() { <-slots }()
			do(i)
		})
	}
	wg.Wait()
}
