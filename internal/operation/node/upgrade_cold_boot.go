package node

import (
	"cmp"
	"context"
	"crypto/sha256"
	"fmt"
	"strings"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/operation"
)

// Talos reboots without the firmware and boot loader, so a node may run well after an upgrade and not survive the next power
// cut. The first server of each model therefore does a cold boot, once per version. It also does one for each image with own
// extensions, because the manager has changed the file that the firmware starts.

// needsColdBoot reports whether no server of the same model is known to have booted the plan's Talos through its firmware.
func (o *Operations) needsColdBoot(ctx context.Context, s fleet.Server, u *upgradePlan) (bool, error) {
	known, err := o.Store.Setting(ctx, coldBootKey(s, u))
	return known == "", err
}

func coldBootKey(s fleet.Server, u *upgradePlan) string {
	image := u.To
	if len(u.Own) > 0 {
		image += fmt.Sprintf("+%.8x", sha256.Sum256([]byte(operation.InstallerID(u.installerSpec()))))
	}
	return fmt.Sprintf("booted-cold.%s.%s", image, hardwareModel(s))
}

// coldBootSubject names what the cold boot tests.
func (u *upgradePlan) coldBootSubject() string {
	if len(u.Own) > 0 {
		return "this image"
	}
	return "this version"
}

func hardwareModel(s fleet.Server) string {
	b := s.Facts.Board
	if model := strings.TrimSpace(b.Vendor + " " + b.Product); model != "" {
		return model
	}
	if model := strings.TrimSpace(s.Facts.Manufacturer + " " + s.Facts.Product); model != "" {
		return model
	}
	return cmp.Or(s.Product, "server")
}
