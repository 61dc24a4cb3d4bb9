package machineconfig

import (
	"slices"

	jsonpatch "github.com/evanphx/json-patch"
	"github.com/siderolabs/talos/pkg/machinery/config/configpatcher"
)

// A copyBudget bounds the copy and move operations on one config. Each copy can double its size, and each move its depth.
type copyBudget struct {
	stored                        bool // see Input.StoredPatches; of the patch that is being applied
	copies, newBytes, storedBytes int
}

// apply applies operations in order. If one fails, it returns the config before it, and its index.
//
// The library converts the whole config to JSON and back for each call. So operations go in together, and are split in halves
// only to measure a copy or to find a failure.
func (b *copyBudget) apply(to configpatcher.Input, ops jsonpatch.Patch) (_ configpatcher.Output, failed int, err error) {
	switch copies := slices.ContainsFunc(ops, copiesOrMoves); {
	case copies && len(ops) == 1:
		to, err = b.applyCopy(to, ops)
		return to, 0, err
	case !copies:
		if to, err = applyOne(to, ops); err == nil || len(ops) <= 1 {
			return to, 0, err
		}
	}

	half := len(ops) / 2
	if to, failed, err = b.apply(to, ops[:half]); err != nil {
		return to, failed, err
	}
	to, failed, err = b.apply(to, ops[half:])
	return to, half + failed, err
}

func copiesOrMoves(op jsonpatch.Operation) bool { return op.Kind() == "copy" || op.Kind() == "move" }

func (b *copyBudget) applyCopy(to configpatcher.Input, op jsonpatch.Patch) (configpatcher.Output, error) {
	total, limit := &b.storedBytes, maxStoredGrowth
	if !b.stored {
		total, limit = &b.newBytes, maxCopiedBytes
		if b.copies++; b.copies > maxCopies {
			return to, limitError(mergePatchHint, "there are more than %d copy and move operations", maxCopies)
		}
	}

	out, err := applyOne(to, op)
	if err != nil {
		return to, err
	}
	before, _ := to.Bytes() // both are text by now
	after, _ := out.Bytes()
	if *total += max(len(after)-len(before), 0); *total > limit {
		return to, limitError(mergePatchHint, "copy and move operations add more than %d KiB", limit>>10)
	}
	return out, nil
}
