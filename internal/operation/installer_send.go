package operation

import (
	"cmp"
	"context"
	"crypto/rand"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/image/installer"
	"github.com/talos-manager/talos-manager/internal/remote/talos"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

// InstallerKey is the key of the operation value in which SendInstaller keeps its progress. Clear it to start over.
const InstallerKey workflow.Key[installerTransfer] = "own installer"

// installerTransfer is the progress of SendInstaller.
type installerTransfer struct {
	Spec  installer.Spec `json:"spec"`
	Built bool           `json:"built,omitempty"` // and it fits the node
	Token string         `json:"token,omitempty"` // set if the node pulls it; see ServeInstaller
	Name  string         `json:"name,omitempty"`  // on the node; set once the node has all of it
}

const (
	transferPollInterval = 2 * time.Second
	transferTimeout      = 2*backgroundCallTimeout + 5*time.Minute // a build, then a transfer
	transferAttempts     = 3
)

// importedRepository names imported installers. No registry can have this name, so a node never fetches another image for it.
const importedRepository = "own-extensions.invalid/installer"

// SendInstaller builds an installer with own extensions and puts it on the server's node. It works in the background, and returns
// a pause until the node has the image. It then returns the image's name on the node, which may hold a secret: see HideInstallerToken.
//
// Call it again right before the installer runs. It returns at once, unless Talos has deleted the image meanwhile.
func (r *Runner) SendInstaller(ctx context.Context, run *workflow.Run, s fleet.Server, spec installer.Spec) (image string, err error) {
	t, err := InstallerKey.Get(run)
	if err != nil {
		return "", err
	}
	if InstallerID(t.Spec) != InstallerID(spec) {
		t = installerTransfer{Spec: spec}
	}

	if t.Name != "" {
		if has, err := r.hasInstaller(ctx, s, t.Name); err != nil || has {
			return t.Name, err
		}
		run.Log(ctx, "the node deleted the installer: sending it again")
		t.Name = ""
		if err := InstallerKey.Set(ctx, run, t); err != nil {
			return "", err
		}
	}
	if !t.Built {
		if err := r.pollBuild(ctx, run, s, &t); err != nil {
			return "", err
		}
	}
	return r.pollTransfer(ctx, run, s, t)
}

// InstallerID returns a text that is equal for two specs if they describe the same image. It ignores BaseDigest.
func InstallerID(spec installer.Spec) string {
	return strings.Join(slices.Concat([]string{spec.Base, string(spec.Architecture)}, fleet.ExtensionIDs(spec.Extensions)), " ")
}

func (r *Runner) hasInstaller(ctx context.Context, s fleet.Server, name string) (has bool, err error) {
	err = r.WithNode(ctx, s, func(ctx context.Context, node *talos.Node) (err error) {
		has, err = node.HasInstaller(ctx, name)
		return err
	})
	return has, err
}

// pollBuild returns a pause until the installer is built. It then saves t.
func (r *Runner) pollBuild(ctx context.Context, run *workflow.Run, s fleet.Server, t *installerTransfer) error {
	spec := t.Spec
	result, done, err := r.Background.StartOrPoll(ctx, "build "+AttemptKey(run)+InstallerID(spec), func(ctx context.Context) (string, error) {
		baseDigest, token, err := r.buildForNode(ctx, s, spec)
		return baseDigest + " " + token, err
	})
	switch {
	case err != nil:
		return transferError(ctx, run, err, fleet.CodeImage, "the manager must be able to fetch "+spec.Base)
	case !done:
		return r.WaitAtMost("the installer with custom extensions to be built", transferPollInterval, transferTimeout)
	}

	run.Log(ctx, "built an installer from %s with %s", spec.Base, strings.Join(fleet.ExtensionIDs(spec.Extensions), ", "))
	t.Built = true
	t.Spec.BaseDigest, t.Token, _ = strings.Cut(result, " ") // the node asks for this image, even if the base's tag moves
	return InstallerKey.Set(ctx, run, *t)
}

// buildForNode builds an installer, and refuses one that does not fit the node. It returns a new token if the node must pull it.
func (r *Runner) buildForNode(ctx context.Context, s fleet.Server, spec installer.Spec) (baseDigest, token string, err error) {
	image, err := r.Installers.Build(ctx, spec)
	if err != nil {
		return "", "", err
	}
	boot, err := r.BootInfo(ctx, s)
	if err != nil {
		return "", "", err
	}
	room, err := r.roomOf(ctx, s, &boot)
	if err != nil {
		return "", "", err
	}
	if UpgradesInOneCall(boot.Tag, boot.ConfigKernelArgs) {
		token = strings.ToLower(rand.Text())
	}
	return image.BaseDigest, token, r.checkRoom(ctx, s, spec.Extensions, room, imageSize{"the installer with it is", image.Size, image.BootSize})
}

// pollTransfer returns a pause until the node has the installer. It then saves and returns the image's name.
func (r *Runner) pollTransfer(ctx context.Context, run *workflow.Run, s fleet.Server, t installerTransfer) (string, error) {
	id := run.ID()
	name, done, err := r.Background.StartOrPoll(ctx, "send "+AttemptKey(run)+InstallerID(t.Spec), func(ctx context.Context) (string, error) {
		return r.transferInstaller(ctx, id, s, t)
	})
	switch {
	case err != nil && t.Token != "":
		return "", transferError(ctx, run, HideInstallerToken(err), fleet.CodeImageUnreachable, fmt.Sprintf("the node must reach %s/v2/ and trust its certificate", r.URL))
	case err != nil:
		return "", transferError(ctx, run, err, fleet.CodeImageUnreachable, "the node must stay reachable while the installer is sent")
	case !done:
		return "", r.WaitAtMost(s.Name+" to receive the installer", transferPollInterval, transferTimeout).
			WithCause(fleet.Cause{Code: fleet.CodeImageUnreachable})
	}
	t.Name = name
	return name, InstallerKey.Set(ctx, run, t)
}

// transferInstaller blocks until the node has the installer. The build is cached, unless another replica has made it.
func (r *Runner) transferInstaller(ctx context.Context, operationID string, s fleet.Server, t installerTransfer) (name string, err error) {
	image, err := r.Installers.Build(ctx, t.Spec)
	if err != nil {
		return "", err
	}
	node, err := r.Connect(ctx, s)
	if err != nil {
		return "", err
	}
	defer node.Close()

	if t.Token != "" {
		if name, err = r.registryName(operationID, t.Token, image.Digest); err != nil {
			return "", err
		}
		return node.PullInstaller(ctx, name)
	}
	name = importedRepository + ":" + strings.TrimPrefix(image.Digest, "sha256:")
	return name, node.ImportInstaller(ctx, func(w io.Writer) error { return image.WriteArchive(w, name) })
}

// transferError adds a cause to err and, unless err has a hint, the requirement that was probably not met. It also counts the failure.
func transferError(ctx context.Context, run *workflow.Run, err error, code fleet.Code, requirement string) error {
	advice := fleet.AdviceOf(err)
	if advice.Text == "" {
		advice = fleet.Advicef("%s. Then: %s", requirement, RetryCommand(run))
	}
	return CountTransferFailure(ctx, run, fleet.Errorf(fleet.KindOf(err), "%w", err).WithCause(fleet.Cause{Code: code}).WithHint("%s", advice))
}

// CountTransferFailure returns err, and makes it permanent at the step's last attempt. The engine resets its own count at every pause.
func CountTransferFailure(ctx context.Context, run *workflow.Run, err error) error {
	key := workflow.Key[int]("installer failures " + AttemptKey(run))
	failures, readErr := key.Get(run)
	if readErr != nil {
		return readErr
	}
	if failures++; failures >= transferAttempts {
		return workflow.Permanent(err)
	}
	return cmp.Or(key.Set(ctx, run, failures), err)
}
