package install

import (
	"cmp"
	"context"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/manage/patches"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

// chooseBootFiles decides what the machine boots Talos from: an image or a kernel.
func (o *Operations) chooseBootFiles(ctx context.Context, run *workflow.Run, s fleet.Server, rendered patches.ServerConfig, options Options, state *installState) error {
	choose := o.chooseImage
	if bootMethod(options, *state) == fleet.BootKexec {
		choose = o.chooseKernel
	}
	state.Architecture = s.Architecture
	return choose(ctx, run, s, rendered, state)
}

// withBootFilesForArchitecture wraps a step that runs after the facts are read, and chooses the boot files again if the architecture
// has changed. For an auction server, only the machine itself reveals that it is ARM.
func (o *Operations) withBootFilesForArchitecture(next workflow.StepFunc) workflow.StepFunc {
	return func(ctx context.Context, run *workflow.Run) error {
		s, _, err := o.ServerAndDriver(ctx, run)
		if err != nil {
			return err
		}
		state, err := installStateKey.Get(run)
		if err != nil {
			return err
		}
		if state.Architecture == "" || state.Architecture == s.Architecture {
			return next(ctx, run)
		}
		run.Log(ctx, "its CPU is %s, not %s as its product name suggests", s.Architecture, state.Architecture)
		options, err := installOptions(run)
		if err != nil {
			return err
		}
		rendered, err := o.Renderer.MachineConfig(ctx, s)
		if err != nil {
			return err
		}
		if err := o.chooseBootFiles(ctx, run, s, rendered, options, &state); err != nil {
			return err
		}
		if err := installStateKey.Set(ctx, run, state); err != nil {
			return err
		}
		return next(ctx, run)
	}
}

// chooseImage decides which image is written and where the machine downloads it, and checks that it exists before the machine is touched.
func (o *Operations) chooseImage(ctx context.Context, run *workflow.Run, s fleet.Server, rendered patches.ServerConfig, state *installState) error {
	options, err := installOptions(run)
	if err != nil {
		return err
	}
	viaManager := o.usesImageCache(options)

	state.TalosVersion, state.Image, state.PlainImage, state.SectorBytes = rendered.Input.TalosVersion, o.Images[s.Architecture], true, 0
	if state.Image == "" {
		if state.Image, err = o.prepareFactoryImage(ctx, s, rendered, options.Delivery, viaManager); err != nil {
			return err
		}
		if state.SectorBytes, err = imageSectorSize(rendered); err != nil {
			return err
		}
		state.PlainImage = false
	}
	if state.PlainVersion = o.plainImageVersion(ctx, s); state.PlainImage && state.PlainVersion == "" {
		run.Warn(ctx, "cannot detect the Talos version of the image in %s from its URL or header: the install will fail unless it is %s", imageEnvVar(s), state.TalosVersion)
	}

	from := state.Image
	if state.Image, err = o.prepareDownload(ctx, from, options.ImageSHA256, viaManager); err != nil {
		return err
	}
	if from = fleet.RedactURL(from); viaManager {
		from += ", served by the manager"
	}
	run.Log(ctx, "Talos %s from %s", cmp.Or(state.PlainVersion, state.TalosVersion), from)
	return nil
}

// usesImageCache reports whether the machine downloads its files from the manager. With push delivery it does so only on explicit request.
func (o *Operations) usesImageCache(options Options) bool {
	return o.URL != "" && (options.ViaManager || o.ViaManager && options.Delivery != fleet.Push)
}

// prepareDownload checks that a file is available and returns the URL from which the machine downloads it.
func (o *Operations) prepareDownload(ctx context.Context, source, sha256 string, viaManager bool) (string, error) {
	if !viaManager {
		return source, o.checkImageExists(ctx, source)
	}
	return o.ImageCache.URL(source, sha256), o.waitIfImageSlow(ctx, source, o.ImageCache.Prepare(ctx, source, sha256))
}

func (o *Operations) checkImageExists(ctx context.Context, image string) error {
	_, err := o.Factory.CheckImage(ctx, image)
	return o.waitIfImageSlow(ctx, image, err)
}

// waitIfImageSlow turns a timed-out request into a pause. The factory takes a minute or two to build a new image.
func (o *Operations) waitIfImageSlow(ctx context.Context, image string, err error) error {
	if err != nil && ctx.Err() != nil {
		return workflow.Wait("the Image Factory to build "+fleet.RedactURL(image), 2*time.Second).WithTimeout(10 * time.Minute).
			WithCause(fleet.Cause{Code: fleet.CodeImageUnreachable})
	}
	return err
}

// prepareFactoryImage registers the server's schematic, extended by our /config URL, and returns its image URL. The plain
// schematic is registered too, because the installer image for upgrades uses it. If the factory is down and the image may be
// cached, the URL is computed locally.
func (o *Operations) prepareFactoryImage(ctx context.Context, s fleet.Server, rendered patches.ServerConfig, delivery fleet.Delivery, mayBeCached bool) (string, error) {
	create := func(yaml string) (string, error) {
		id, err := o.Factory.CreateSchematic(ctx, yaml)
		if err != nil && mayBeCached && fleet.KindOf(err) == fleet.Unavailable {
			o.Log.Warn("Image Factory is unreachable; the image may be cached", "error", err)
			return o.Factory.SchematicID(yaml)
		}
		return id, err
	}
	id, err := create(rendered.Schematic.YAML)
	if err != nil {
		return "", err
	}
	if delivery != fleet.Push { // a machine with a config URL never reaches maintenance mode
		yaml, err := o.Factory.WithKernelArg(rendered.Schematic.YAML, "talos.config="+o.configURL())
		if err != nil {
			return "", err
		}
		if id, err = create(yaml); err != nil {
			return "", err
		}
	}
	return o.Factory.ImageURL(id, rendered.Input.TalosVersion, "metal", string(s.Architecture)), nil
}
