package machineconfig

import (
	jsonpatch "github.com/evanphx/json-patch"
	"github.com/siderolabs/talos/pkg/machinery/config/configpatcher"
	"sigs.k8s.io/yaml"

	"github.com/talos-manager/talos-manager/internal/base/yamlnode"
)

// A copyBudget bounds the copy and move operations on one config. Each copy can double its size, and each move its depth.
type copyBudget struct {
	stored                        bool // see Input.StoredPatches; of the patch that is being applied
	copies, newBytes, storedBytes int
}

// apply applies operations in order. If one fails, it returns its index and, unless it exceeds a limit, the config before it.
func (b *copyBudget) apply(to configpatcher.Input, ops jsonpatch.Patch) (_ configpatcher.Output, failed int, err error) {
	stop, stopErr := b.measure(to, ops)
	switch {
	case stopErr == nil:
		return applyOperations(to, ops)
	case yamlnode.AsLimit(stopErr) != nil:
		return to, stop, stopErr
	}
	if to, failed, err = applyOperations(to, ops[:stop+1]); err != nil { // the rest is not measured
		return to, failed, err
	}
	return to, stop, stopErr
}

// applyOperations passes all operations to the library together, because it converts the whole config to JSON and back for each
// call. It finds a failing one by bisection.
func applyOperations(to configpatcher.Input, ops jsonpatch.Patch) (_ configpatcher.Output, failed int, err error) {
	if to, err = applyOne(to, ops); err == nil || len(ops) <= 1 {
		return to, 0, err
	}
	half := len(ops) / 2
	if to, failed, err = applyOperations(to, ops[:half]); err != nil {
		return to, failed, err
	}
	to, failed, err = applyOperations(to, ops[half:])
	return to, half + failed, err
}

// measure tries the operations on the config as JSON, and counts each copy and move. With an error, it returns how far it got.
func (b *copyBudget) measure(to configpatcher.Input, ops jsonpatch.Patch) (stop int, err error) {
	var copies []int
	for i, op := range ops {
		if op.Kind() == "copy" || op.Kind() == "move" {
			copies = append(copies, i)
		}
	}
	if len(copies) == 0 {
		return 0, nil
	}
	total, limit := &b.storedBytes, maxStoredGrowth
	if !b.stored {
		total, limit = &b.newBytes, maxCopiedBytes
		if b.copies += len(copies); b.copies > maxCopies {
			return copies[0], limitError(mergePatchHint, "there are more than %d copy and move operations", maxCopies)
		}
	}

	text, err := to.Bytes()
	if err == nil {
		text, err = yaml.YAMLToJSON(text)
	}
	next := 0
	sizeBefore := func(end int) int {
		if err == nil && (next < end || next == 0) {
			err = runMergeSafely(func() (err error) {
				text, err = ops[next:end].ApplyIndent(text, " ") // the indentation makes depth count
				return err
			})
		}
		next = end
		return len(text)
	}
	for _, i := range copies {
		before, after := sizeBefore(i), sizeBefore(i+1)
		if err != nil {
			return i, err
		}
		if *total += max(after-before, 0); *total > limit {
			return i, limitError(mergePatchHint, "copy and move operations add more than %d KiB", limit>>10)
		}
	}
	return 0, nil
}
