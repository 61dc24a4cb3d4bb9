package imagefactory

import (
	"context"
	"net/http"
	"strings"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

// KernelURL returns the URL of a schematic's kernel, for booting by PXE or kexec.
func (c *Client) KernelURL(schematicID, version, arch string) string {
	return c.base.JoinPath("image", schematicID, versionTag(version), "kernel-"+arch).String()
}

// InitramfsURL returns the URL of a schematic's initramfs, which includes its extensions.
func (c *Client) InitramfsURL(schematicID, version, arch string) string {
	return c.base.JoinPath("image", schematicID, versionTag(version), "initramfs-"+arch+".xz").String()
}

// KernelCommandLine fetches a schematic's kernel command line: the arguments of the platform, the version and the schematic. The
// schematic's META values are included as talos.environment.
func (c *Client) KernelCommandLine(ctx context.Context, schematicID, version, platform, arch string) (string, error) {
	if err := checkVersion(version); err != nil {
		return "", err
	}
	respBody, err := c.doRequest(ctx, http.MethodGet, c.base.JoinPath("image", schematicID, versionTag(version), "cmdline-"+platform+"-"+arch), nil)
	if err != nil {
		return "", c.wrapError(ctx, err, "read the kernel command line of schematic %s", schematicID)
	}
	line := strings.TrimSpace(string(respBody))
	if !strings.Contains(line, "talos.platform=") {
		return "", fleet.Errorf(fleet.Unavailable, "image factory: the kernel command line of schematic %s is not for Talos", schematicID).
			WithHint("check that %s is an Image Factory", c.base)
	}
	return line, nil
}
