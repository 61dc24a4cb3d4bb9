package foreign

import "github.com/talos-manager/talos-manager/internal/fleet"

// Omni converts the files of Omni.
func Omni(path string, o Options) (Result, error) {
	return Result{}, fleet.Errorf(fleet.Invalid, "%s: files of Omni cannot be read yet", path)
}
