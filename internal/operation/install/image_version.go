package install

import (
	"context"
	"strings"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/machineconfig"
	"github.com/talos-manager/talos-manager/internal/manage/patches"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

// The settings can name a disk image, and a config can name an installer. Neither follows the cluster's Talos version, and a
// node with another version fails its install after the disk was overwritten. So the versions are compared first.

// plainImageVersion returns the Talos version of the image that the settings name for the server, or "" if there is none or its
// version is unknown.
func (o *Operations) plainImageVersion(ctx context.Context, s fleet.Server) string {
	return o.Factory.ImageVersion(ctx, o.Images[s.Architecture])
}

// checkTalosVersion refuses an install whose image or installer has another Talos version than the server should run.
// selfInstalls is set if Talos installs itself, after kexec or from maintenance mode.
func (o *Operations) checkTalosVersion(ctx context.Context, s fleet.Server, selfInstalls bool) error {
	rendered, err := o.Renderer.MachineConfig(ctx, s)
	if err != nil {
		return err
	}
	if selfInstalls {
		return checkInstallerVersion(s, rendered)
	}
	return checkImageVersion(s, rendered.Cluster, o.plainImageVersion(ctx, s), rendered.Input.TalosVersion)
}

// checkPlannedVersion is the last version check before the disk is written. By now the boot method and the server's architecture
// are known.
func (o *Operations) checkPlannedVersion(ctx context.Context, run *workflow.Run, s fleet.Server, state installState) error {
	boot, err := rescueStateKey.Get(run)
	if err != nil {
		return err
	}
	rendered, err := o.Renderer.MachineConfig(ctx, s)
	if err != nil {
		return err
	}
	return state.checkTalosVersion(s, rendered, boot.MaintenanceFingerprint != "")
}

// checkTalosVersion checks the version of the files that the install has chosen.
func (state *installState) checkTalosVersion(s fleet.Server, rendered patches.ServerConfig, maintenance bool) error {
	if maintenance || state.Image == "" {
		return checkInstallerVersion(s, rendered)
	}
	return checkImageVersion(s, rendered.Cluster, state.PlainVersion, state.TalosVersion)
}

func checkImageVersion(s fleet.Server, c fleet.Cluster, imageVersion, wanted string) error {
	if wanted = fleet.NormalizeVersion(wanted); imageVersion == "" || imageVersion == wanted {
		return nil
	}
	variable := imageEnvVar(s)
	hint := fleet.Advicef("set %s to an image of %s, or unset it to use the Image Factory, and restart the manager", variable, wanted)
	if c.BootstrappedAt.IsZero() && machineconfig.CheckTalosVersion(imageVersion) == nil {
		flags := []string{"--talos-version", imageVersion}
		if machineconfig.CheckVersions(imageVersion, c.KubernetesVersion) != nil {
			flags = append(flags, "--kubernetes-version", machineconfig.DefaultKubernetesFor(imageVersion))
		}
		hint = fleet.Advicef("%s. Or set the cluster to the image's version: %s", hint, fleet.Command("cluster update", c.Name, flags...))
	}
	return fleet.Errorf(fleet.Refused, "%s points to a Talos %s image, but server %s should run %s in cluster %s", variable, imageVersion, s.Name, wanted, c.Name).
		WithCause(fleet.Cause{Code: fleet.CodeImage}).WithHint("%s", hint)
}

func imageEnvVar(s fleet.Server) string {
	return "TALOS_" + strings.ToUpper(string(s.Architecture)) + "_IMAGE_URL"
}

func checkInstallerVersion(s fleet.Server, rendered patches.ServerConfig) error {
	name, _, _ := strings.Cut(rendered.Config.InstallImage, "@")
	tag := fleet.NormalizeVersion(name[strings.LastIndex(name, ":")+1:])
	wanted := fleet.NormalizeVersion(rendered.Input.TalosVersion)
	isRelease := strings.Count(tag, ".") >= 2 && machineconfig.CheckTalosVersion(tag) == nil
	if !isRelease || strings.HasPrefix(tag+"-", wanted+"-") { // users add their own suffixes
		return nil
	}
	return fleet.Errorf(fleet.Refused, "config %s sets a Talos %s installer, but server %s should run %s in cluster %s", rendered.Config.Name, tag, s.Name, wanted, rendered.Cluster.Name).
		WithCause(fleet.Cause{Code: fleet.CodeImage}).
		WithHint("set a %s installer: %s", wanted, fleet.Command("config update", rendered.Config.Name, "--install-image", "IMAGE"))
}
