package foreign

import "github.com/talos-manager/talos-manager/internal/fleet"

// Terraform converts the files of Terraform.
func Terraform(path string, o Options) (Result, error) {
	return Result{}, fleet.Errorf(fleet.Invalid, "%s: files of Terraform cannot be read yet", path)
}
