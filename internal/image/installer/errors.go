package installer

import (
	"context"
	"errors"
	"io/fs"
	"net/http"
	"os"
	"syscall"

	"github.com/google/go-containerregistry/pkg/v1/remote/transport"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

// errSigned is returned for an image for secure boot. A changed UKI would not start, and the TPM would not unlock the disks.
var errSigned = errors.New("the image is signed")

// explain gives an error of a build its kind and hint. An error that has no kind and does not come from the disk is about the format of the
// base.
func (b *Builder) explain(ctx context.Context, base string, err error) error {
	_, hasKind := errors.AsType[*fleet.Error](err)
	switch {
	case ctx.Err() != nil:
		return ctx.Err()
	case errors.Is(err, syscall.ENOSPC), errors.Is(err, syscall.EDQUOT):
		return fleet.Errorf(fleet.Exhausted, "no space left in %s to build an installer image", b.options.Dir).WithHint(freeSpaceHint)
	case hasKind:
		return err
	case isDiskError(err):
		return fleet.Errorf(fleet.Unavailable, "build an installer image: %w", err).WithHint("check the disk and the permissions of %s", b.options.Dir)
	case errors.Is(err, errSigned):
		return fleet.Errorf(fleet.Refused, "%s is signed for Secure Boot, and adding an extension would break the signature", base).
			WithHint("build the image with Talos' imager and your own keys, then run: %s", fleet.Command("server upgrade", fleet.NamePlaceholder, "--image", "IMAGE"))
	}
	return fleet.Errorf(fleet.Refused, "cannot add extensions to %s: %w", base, err).
		WithHint("build the image with Talos' imager, then run: %s", fleet.Command("server upgrade", fleet.NamePlaceholder, "--image", "IMAGE"))
}

const freeSpaceHint = "free some space on the manager's disk, and try again"

func isDiskError(err error) bool {
	_, isPath := errors.AsType[*fs.PathError](err)
	_, isRename := errors.AsType[*os.LinkError](err)
	return isPath || isRename
}

func registryError(image string, err error) error {
	var status int
	if e, ok := errors.AsType[*transport.Error](err); ok {
		status = e.StatusCode
	}
	switch status {
	case http.StatusNotFound:
		return fleet.Errorf(fleet.NotFound, "the registry has no installer image %s: %w", image, err).
			WithHint("check the Talos version, and the schematic or the image in the machine config")
	case http.StatusUnauthorized, http.StatusForbidden:
		return fleet.Errorf(fleet.Unavailable, "the registry denies access to installer image %s: %w", image, err).
			WithHint("check the name. For a private image, run docker login as the user that runs the manager")
	}
	return fleet.Errorf(fleet.Unavailable, "fetch installer image %s: %w", image, err).
		WithHint("check that the manager can reach the registry, and try again")
}
