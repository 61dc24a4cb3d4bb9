package install

import (
	"cmp"
	"context"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/patches"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

// chooseFiles decides what the machine boots Talos from: an image, or a kernel.
func (o *Operations) chooseFiles(ctx context.Context, run *workflow.Run, s fleet.Server, made patches.Made, options Options, p *plan) error {
	choose := o.chooseImage
	if bootMethod(options, *p) == fleet.BootKexec {
		choose = o.chooseKernel
	}
	p.Architecture = s.Architecture
	return choose(ctx, run, s, made, p)
}

// fitFiles goes before a step that follows the facts: of a server from the auction, only the machine itself tells that its
// processors are ARM's. What was chosen for others is chosen anew.
func (o *Operations) fitFiles(next func(context.Context, *workflow.Run) error) func(context.Context, *workflow.Run) error {
	return func(ctx context.Context, run *workflow.Run) error {
		s, _, err := o.ServerAndDriver(ctx, run)
		if err != nil {
			return err
		}
		var p plan
		if _, err := run.Get(planKey, &p); err != nil {
			return err
		}
		if p.Architecture == "" || p.Architecture == s.Architecture {
			return next(ctx, run)
		}
		run.Log(ctx, "its processors are %s, not %s as the name of its product suggests", s.Architecture, p.Architecture)
		options, err := installOptions(run)
		if err != nil {
			return err
		}
		made, err := o.Renderer.MachineConfig(ctx, s)
		if err != nil {
			return err
		}
		if err := o.chooseFiles(ctx, run, s, made, options, &p); err != nil {
			return err
		}
		if err := run.Set(ctx, planKey, p); err != nil {
			return err
		}
		return next(ctx, run)
	}
}

// chooseImage decides which image is written and where the machine gets it from, and sees to it that it is there
// before anything is done to the machine.
func (o *Operations) chooseImage(ctx context.Context, run *workflow.Run, s fleet.Server, made patches.Made, p *plan) error {
	options, err := installOptions(run)
	if err != nil {
		return err
	}
	via, err := o.viaManager(options)
	if err != nil {
		return err
	}

	p.TalosVersion, p.Image, p.Plain, p.Sector = made.Input.TalosVersion, o.Images[s.Architecture], true, 0
	if p.Image == "" {
		if p.Image, err = o.factoryImage(ctx, s, made, options.Delivery, via); err != nil {
			return err
		}
		if p.Sector, err = sectorOf(made); err != nil {
			return err
		}
		p.Plain = false
	}
	if p.PlainVersion = o.imageVersion(ctx, s); p.Plain && p.PlainVersion == "" {
		run.Warn(ctx, "neither the address nor the beginning of the image in %s tells its Talos version: the install fails in the end unless it is %s", imageVariable(s), p.TalosVersion)
	}

	from := p.Image
	if p.Image, err = o.handOut(ctx, from, options.ImageSHA256, via); err != nil {
		return err
	}
	if from = fleet.RedactURL(from); via {
		from += ", which the machine gets from us"
	}
	run.Log(ctx, "Talos %s from %s", cmp.Or(p.PlainVersion, p.TalosVersion), from)
	return nil
}

// viaManager says whether the machine gets files from us. One that cannot reach us does so only if that is asked for.
func (o *Operations) viaManager(options Options) (bool, error) {
	able := o.ImageCache != nil && o.URL != ""
	if options.ViaManager && !able {
		return false, fleet.Errorf(fleet.Invalid, "machines cannot get images from this program: HOST is not set").
			WithCause(fleet.Cause{Code: fleet.CodeManagerUnreachable}).WithHint("set HOST to the address under which servers reach it, or install without --via-manager")
	}
	return able && (options.ViaManager || o.ViaManager && options.Delivery != fleet.Push), nil
}

// handOut sees to it that a file is there, and says where the machine gets it.
func (o *Operations) handOut(ctx context.Context, source, sha256 string, via bool) (string, error) {
	if !via {
		return source, o.checkImage(ctx, source)
	}
	return o.ImageCache.URL(source, sha256), o.imageWait(ctx, source, o.ImageCache.Prepare(ctx, source, sha256))
}

// checkImage asks for the image before anything is done to the machine.
func (o *Operations) checkImage(ctx context.Context, image string) error {
	_, err := o.Factory.CheckImage(ctx, image)
	return o.imageWait(ctx, image, err)
}

// imageWait makes a wait of a source that takes its time: a factory that builds an image first takes a minute or two.
func (o *Operations) imageWait(ctx context.Context, image string, err error) error {
	if err != nil && ctx.Err() != nil {
		return workflow.Wait("the image factory to have "+fleet.RedactURL(image), 2*time.Second).Within(10 * time.Minute).
			Because(fleet.Cause{Code: fleet.CodeImageUnreachable})
	}
	return err
}

// factoryImage has the factory build the image of a server: its schematic with the address of our /config. The
// factory must know the schematic without it too: the installer image in the config, for upgrades, is of that one.
// A factory that is down keeps nobody from an image that we may have: its name can be told without asking.
func (o *Operations) factoryImage(ctx context.Context, s fleet.Server, made patches.Made, way fleet.Delivery, mayHave bool) (string, error) {
	create := func(yaml string) (string, error) {
		id, err := o.Factory.CreateSchematic(ctx, yaml)
		if err != nil && mayHave && fleet.KindOf(err) == fleet.Unavailable {
			o.Log.Warn("the image factory does not answer; the image may be in the cache", "error", err)
			return o.Factory.SchematicID(yaml)
		}
		return id, err
	}
	id, err := create(made.Schematic.YAML)
	if err != nil {
		return "", err
	}
	if way != fleet.Push { // a machine that looks for its config elsewhere does not get to maintenance mode
		yaml, err := o.Factory.WithKernelArg(made.Schematic.YAML, "talos.config="+o.configURL())
		if err != nil {
			return "", err
		}
		if id, err = create(yaml); err != nil {
			return "", err
		}
	}
	return o.Factory.ImageURL(id, made.Input.TalosVersion, "metal", string(s.Architecture)), nil
}
