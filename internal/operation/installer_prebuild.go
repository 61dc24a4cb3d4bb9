package operation

import (
	"context"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/image/installer"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

// prebuiltKey names the InstallerID of the image that PrebuildInstaller has accepted.
const prebuiltKey workflow.Key[string] = "prebuilt installer"

// PrebuildInstaller builds the installer of a server that runs no node yet, and refuses one that does not fit its facts. It
// returns a pause until the build is done. SendInstaller later finds the image in the cache.
func (r *Runner) PrebuildInstaller(ctx context.Context, run *workflow.Run, s fleet.Server, spec installer.Spec) error {
	id := InstallerID(spec)
	if built, err := prebuiltKey.Get(run); err != nil || built == id {
		return err
	}
	_, done, err := r.Background.StartOrPoll(ctx, "prebuild "+AttemptKey(run)+id, func(ctx context.Context) (string, error) {
		image, err := r.Installers.Build(ctx, spec)
		if err != nil {
			return "", err
		}
		room, err := r.roomOf(ctx, s, nil)
		if err != nil {
			return "", err
		}
		return "", r.checkRoom(ctx, s, spec.Extensions, room, imageSize{"the installer with it is", image.Size, image.BootSize})
	})
	switch {
	case err != nil:
		return transferError(ctx, run, err, fleet.CodeImage, "the manager must be able to fetch "+spec.Base)
	case !done:
		return r.WaitAtMost("the installer with custom extensions to be built", transferPollInterval, transferTimeout)
	}
	return prebuiltKey.Set(ctx, run, id)
}
