package api

import (
	"context"
	"runtime/debug"

	"golang.org/x/crypto/ssh"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/machineconfig"
)

func (a *api) showVersion(context.Context, *empty) (*body[client.Version], error) {
	return &body[client.Version]{client.Version{
		Version: a.Version, Commit: vcsRevision(), ClusterSetup: true, ClusterSpec: true,
		Talos: machineconfig.NewestTalos(), Kubernetes: machineconfig.DefaultKubernetes(),
	}}, nil
}

func (a *api) listTalosReleases(ctx context.Context, _ *empty) (*body[client.List[string]], error) {
	return respond(client.List[string]{Items: a.Manager.ListVersions(ctx).Talos}, nil)
}

// vcsRevision returns the commit that the toolchain stamped into the binary, or "".
func vcsRevision() string {
	info, ok := debug.ReadBuildInfo()
	if !ok {
		return ""
	}
	for _, s := range info.Settings {
		if s.Key == "vcs.revision" {
			return s.Value
		}
	}
	return ""
}

func (a *api) showSSHKey(context.Context, *empty) (*body[client.SSHKey], error) {
	k := a.Key.PublicKey()
	line := string(ssh.MarshalAuthorizedKey(k))
	return &body[client.SSHKey]{client.SSHKey{Public: line[:len(line)-1] + " talos-manager", SHA256: ssh.FingerprintSHA256(k), MD5: ssh.FingerprintLegacyMD5(k)}}, nil
}

func (a *api) checkPublicAddress(ctx context.Context, _ *empty) (*body[client.List[client.AddressCheck]], error) {
	return respond(listOf(a.InstallOps.CheckPublicAddress(ctx)), ctx.Err())
}

func (a *api) listVSwitches(ctx context.Context, _ *empty) (*body[client.List[client.VSwitch]], error) {
	all, err := a.store.VSwitches(ctx, "")
	if err != nil {
		return nil, err
	}
	n, err := a.loadNames(ctx)
	return respond(toList(all, func(v fleet.VSwitch) client.VSwitch {
		return client.VSwitch{ID: v.ID, Account: n.ref(v.AccountID), ProviderID: v.ProviderID, Name: v.Name, VLAN: v.VLAN, MissingSince: v.MissingAt}
	}), err)
}
