package machineconfig

import (
	"errors"
	"fmt"
	"regexp"
	"strings"

	jsonpatch "github.com/evanphx/json-patch"
	"github.com/siderolabs/talos/pkg/machinery/config/configpatcher"
	"github.com/siderolabs/talos/pkg/machinery/config/merge"
)

// errNull replaces a panic of the library. It occurs when a patch sets null in a free-form section, such as admission plugin
// settings, that already has a value.
var errNull = errors.New("null cannot replace the existing value")

func runMergeSafely(do func() error) (err error) {
	defer func() {
		if recover() != nil {
			err = errNull
		}
	}()
	err = do()
	if err == nil {
		return nil
	}
	if m := typeMismatch.FindStringSubmatch(err.Error()); m != nil {
		return fmt.Errorf("the config has %s there, and the patch has %s", describeMergeType(m[1]), describeMergeType(m[2]))
	}
	return err
}

// typeMismatch matches the end of the library's error for values of different types, after the names of its own types.
var typeMismatch = regexp.MustCompile(`merge type mismatch left (\S+ ?\S*) right (.*)`)

func describeMergeType(goType string) string {
	switch {
	case strings.HasPrefix(goType, "map"):
		return "a map"
	case strings.HasPrefix(goType, "[]"):
		return "a list"
	case goType == "string":
		return "text"
	case goType == "bool":
		return "true or false"
	}
	return "a number"
}

// mergeInto merges the patch document right into the config document left.
func mergeInto(left, right any) error {
	return runMergeSafely(func() error { return merge.Merge(left, right) })
}

// ApplySafely is configpatcher.Apply within the limits for new patches. It turns the library's panics into errors.
func ApplySafely(to configpatcher.Input, patches []configpatcher.Patch) (_ configpatcher.Output, err error) {
	var copies copyBudget
	for _, patch := range patches {
		if ops, isJSON := patch.(jsonpatch.Patch); isJSON {
			to, _, err = copies.apply(to, ops)
		} else {
			to, err = applyOne(to, patch)
		}
		if err != nil {
			return nil, err
		}
	}
	return to, nil
}

// applyOne returns its input if the patch fails.
func applyOne(to configpatcher.Input, patch configpatcher.Patch) (configpatcher.Output, error) {
	err := runMergeSafely(func() error {
		out, err := configpatcher.Apply(to, []configpatcher.Patch{patch})
		if err == nil {
			to = out
		}
		return err
	})
	return to, err
}
