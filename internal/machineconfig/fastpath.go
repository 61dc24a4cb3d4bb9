package machineconfig

//lint:file-ignore SA1019 fields that are deprecated for the newest Talos are all that older ones have

import (
	"reflect"
	"regexp"

	"github.com/siderolabs/talos/pkg/machinery/config/config"
	"github.com/siderolabs/talos/pkg/machinery/config/container"
	"github.com/siderolabs/talos/pkg/machinery/config/types/k8s"
	"github.com/siderolabs/talos/pkg/machinery/config/types/v1alpha1"
	"github.com/siderolabs/talos/pkg/machinery/config/validation"
)

// Two checks of the library take longer than the rest of a rendering: parsing an RSA key and compiling a disk selector. Neither
// needs to run for each server. The key that Talos generated is checked once, and the manager builds the selector itself from a
// disk ID. Everything else is checked for each config.

// passesFastValidation validates a config without these two checks. If it returns false, the caller must run the full validation
// to get the reasons.
func (r *rendering) passesFastValidation(d *documents) bool {
	old := findDocument[*v1alpha1.Config](d)
	if old == nil || old.MachineConfig == nil {
		return false
	}
	list := make([]config.Document, 0, len(d.list))
	for _, doc := range d.list {
		switch c := doc.Document.(type) {
		case *v1alpha1.Config:
			list = append(list, r.withoutBuiltinSelector(c))
		case *k8s.KubeServiceAccountConfigV1Alpha1:
			if doc.shared == nil || !doc.shared.valid() || c.V1Alpha1ConflictValidate(old) != nil {
				return false
			}
		default:
			list = append(list, doc.Document)
		}
	}
	p, err := container.New(list...)
	return err == nil && len(r.problems(p)) == 0
}

func isValidDocument(d config.Document) bool {
	v, ok := d.(config.Validator)
	if !ok {
		return true
	}
	_, err := v.Validate(metalMode{}, validation.WithStrict())
	return err == nil
}

// safeDiskID matches the IDs that cannot alter the syntax of a selector.
var safeDiskID = regexp.MustCompile(`^[A-Za-z0-9._:-]+$`)

// withoutBuiltinSelector returns a copy of c that names a device instead of using the manager's disk selector.
func (r *rendering) withoutBuiltinSelector(c *v1alpha1.Config) *v1alpha1.Config {
	install := c.MachineConfig.MachineInstall
	if install == nil || !safeDiskID.MatchString(r.in.InstallDisk) || !reflect.DeepEqual(install.InstallDiskSelector, installDiskSelector(r.in.InstallDisk)) {
		return c
	}
	changed, machine, byName := *c, *c.MachineConfig, *install
	byName.InstallDisk, byName.InstallDiskSelector = "/dev/sda", nil
	machine.MachineInstall = &byName
	changed.MachineConfig = &machine
	return &changed
}
