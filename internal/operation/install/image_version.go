package install

import (
	"context"
	"strings"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/machineconfig"
	"github.com/talos-manager/talos-manager/internal/patches"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

// The settings can name a disk image, and a config can name an installer. Neither follows the cluster's Talos version, and a node
// with another version fails its install after the disk was overwritten. So the versions are compared first.

// imageVersion returns the Talos version of the settings' image for a server; "" if there is no such image, or it does not tell.
func (o *Operations) imageVersion(ctx context.Context, s fleet.Server) string {
	return o.Factory.ImageVersion(ctx, o.Images[s.Architecture])
}

// checkVersion refuses an install whose image or installer has another Talos than the server is to run. selfInstalls reports
// whether Talos installs itself, after kexec or from maintenance mode.
func (o *Operations) checkVersion(ctx context.Context, s fleet.Server, selfInstalls bool) error {
	made, err := o.Renderer.MachineConfig(ctx, s)
	if err != nil {
		return err
	}
	if selfInstalls {
		return checkInstaller(s, made)
	}
	return checkImageVersion(s, made.Cluster, o.imageVersion(ctx, s), made.Input.TalosVersion)
}

// checkPlannedVersion is the last comparison before the disk is written. By now the way of the install and the server's
// architecture are known.
func (o *Operations) checkPlannedVersion(ctx context.Context, run *workflow.Run, s fleet.Server, p plan) error {
	var b boot
	if _, err := run.Get(bootKey, &b); err != nil {
		return err
	}
	made, err := o.Renderer.MachineConfig(ctx, s)
	if err != nil {
		return err
	}
	return p.checkVersion(s, made, b.Maintenance != "")
}

// checkVersion is Operations.checkVersion for the files that an install has chosen.
func (p *plan) checkVersion(s fleet.Server, made patches.Made, maintenance bool) error {
	if maintenance || p.Image == "" {
		return checkInstaller(s, made)
	}
	return checkImageVersion(s, made.Cluster, p.PlainVersion, p.TalosVersion)
}

func checkImageVersion(s fleet.Server, c fleet.Cluster, image, wanted string) error {
	if wanted = machineconfig.NormalizeVersion(wanted); image == "" || image == wanted {
		return nil
	}
	variable := imageVariable(s)
	hint := fleet.Advicef("set %s to an image of %s, or unset it to use the image factory, and restart the manager", variable, wanted)
	if c.BootstrappedAt.IsZero() && machineconfig.CheckTalosVersion(image) == nil {
		flags := []string{"--talos-version", image}
		if machineconfig.CheckVersions(image, c.KubernetesVersion) != nil {
			flags = append(flags, "--kubernetes-version", machineconfig.DefaultKubernetesFor(image))
		}
		hint = fleet.Advicef("%s. Or give the cluster the version of the image: %s", hint, fleet.Command("cluster update", c.Name, flags...))
	}
	return fleet.Errorf(fleet.Refused, "%s names an image of Talos %s, but server %s is to run %s in cluster %s", variable, image, s.Name, wanted, c.Name).
		WithCause(fleet.Cause{Code: fleet.CodeImage}).WithHint("%s", hint)
}

func imageVariable(s fleet.Server) string {
	return "TALOS_" + strings.ToUpper(string(s.Architecture)) + "_IMAGE_URL"
}

func checkInstaller(s fleet.Server, made patches.Made) error {
	name, _, _ := strings.Cut(made.Config.InstallImage, "@")
	tag := machineconfig.NormalizeVersion(name[strings.LastIndex(name, ":")+1:])
	wanted := machineconfig.NormalizeVersion(made.Input.TalosVersion)
	isRelease := strings.Count(tag, ".") >= 2 && machineconfig.CheckTalosVersion(tag) == nil
	if !isRelease || strings.HasPrefix(tag+"-", wanted+"-") { // people add their own suffixes
		return nil
	}
	return fleet.Errorf(fleet.Refused, "config %s names an installer of Talos %s, but server %s is to run %s in cluster %s", made.Config.Name, tag, s.Name, wanted, made.Cluster.Name).
		WithCause(fleet.Cause{Code: fleet.CodeImage}).
		WithHint("name an installer of %s: %s", wanted, fleet.Command("config update", made.Config.Name, "--install-image", "IMAGE"))
}
