package install

import (
	"cmp"
	"context"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/imagefactory"
	"github.com/talos-manager/talos-manager/internal/operation"
	"github.com/talos-manager/talos-manager/internal/patches"
	"github.com/talos-manager/talos-manager/internal/store"
	"github.com/talos-manager/talos-manager/internal/verdict"
)

// Who says beforehand what an install would do asks package verdict, as the install itself does: by the records, and by what
// the machine said of itself last.

// foreseen gives the verdict on an install that is not begun. maintenance says that a Talos in maintenance mode is known to
// answer.
func (o *Operations) foreseen(ctx context.Context, s fleet.Server, options Options, maintenance bool) (verdict.Verdict, fleet.DiskPolicy, error) {
	c, err := o.caseOf(ctx, s, options)
	if err != nil {
		return verdict.Verdict{}, "", err
	}
	c.Maintenance = maintenance
	if !maintenance {
		if c.Image, err = o.knownImage(ctx, s, options); err != nil {
			return verdict.Verdict{}, "", err
		}
	}
	return verdict.Foresee(c), c.Policy, nil
}

// knownImage is what can be told of the image without a word to the factory: nothing, if the server's config cannot be made.
func (o *Operations) knownImage(ctx context.Context, s fleet.Server, options Options) (verdict.Image, error) {
	boot := options.Boot
	if boot == fleet.BootAuto {
		var err error
		if boot, _, err = o.betterBoot(ctx, s); err != nil {
			return verdict.Image{}, err
		}
	}
	if boot == fleet.BootKexec {
		return verdict.Image{Kexec: options.Boot == fleet.BootKexec}, nil
	}
	if plain := o.Images[s.Architecture]; plain != "" {
		return verdict.Image{File: plain}, nil
	}
	made, err := o.Renderer.MachineConfig(ctx, s)
	if err != nil {
		return verdict.Image{}, ctx.Err() // it is refused for that
	}
	sector, err := sectorOf(made)
	return verdict.Image{File: o.Factory.ImageURL("", made.Input.TalosVersion, "metal", string(s.Architecture)), Sector: sector}, err
}

// sectorOf is the size of the sectors, in bytes, of the disks that the factory makes a server's image for.
func sectorOf(made patches.Made) (int, error) {
	what, err := imagefactory.ParseSchematic(made.Schematic.YAML)
	return cmp.Or(int(what.SectorSize), 512), err
}

// foresee says what would refuse an install of the server now, and what it would ask.
func (o *Operations) foresee(ctx context.Context, s fleet.Server, options Options, maintenance bool) (problems []Problem, questions []string, err error) {
	refused := func(err error) {
		problems = append(problems, problemFrom(err))
	}
	if err := cmp.Or(o.mayInstall(ctx, s), o.reachableBy(s, options.Delivery)); err != nil {
		if ctx.Err() != nil {
			return nil, nil, ctx.Err()
		}
		refused(err)
	} else if err := o.checkVersion(ctx, s, maintenance || options.Boot == fleet.BootKexec); err != nil {
		refused(err)
	}

	if err := o.mayKexec(s); err != nil && options.Boot == fleet.BootKexec && !maintenance {
		refused(err)
	}
	busy, err := o.Store.Operations(ctx, store.OperationFilter{ServerID: s.ID, Active: true, Limit: 1})
	if err != nil {
		return nil, nil, err
	}

	if len(busy) > 0 {
		refused(fleet.Errorf(fleet.Conflict, "server %s has operation %s (%s), which is %s", s.Name, busy[0].ID, busy[0].Kind, busy[0].State).
			WithHint("wait for it, or stop it first: %s", fleet.Command("operation cancel", busy[0].ID)))
	}
	switch {
	case s.Facts.At.IsZero() && maintenance:
		return problems, []string{"nothing is known of the machine in maintenance mode that answers: it asks whether that is the server, and if its disk holds data"}, nil
	case s.Facts.At.IsZero():
		return problems, []string{"its disks are not known yet: it asks if the one to install on holds data"}, nil
	}

	if err := o.checkIdentity(ctx, s); err != nil && !options.OverrideUUID {
		refused(err)
	}
	if !s.Assignment.Assigned() { // refused already
		return problems, nil, nil
	}

	v, _, err := o.foreseen(ctx, s, options, maintenance)
	for _, err := range v.Refusals {
		refused(err)
	}
	if v.Installed {
		if err := o.foreseeUpgrade(ctx, s); err != nil {
			refused(err)
		}
	}
	if v.Question.Text != "" {
		questions = []string{v.Question.Text}
	}
	return problems, questions, err
}

// foreseeUpgrade is checkUpgradable for the Talos that answers in maintenance mode now. What cannot be found out is left to the install.
func (o *Operations) foreseeUpgrade(ctx context.Context, s fleet.Server) error {
	made, err := o.Renderer.MachineConfig(ctx, s)
	if err != nil {
		return nil //nolint:nilerr // one of the problems already
	}
	ctx, cancel := context.WithTimeout(ctx, lookBriefly)
	defer cancel()
	version, facts, err := o.ask(ctx, s, "")
	if _, installed := verdict.SystemDisk(facts); err != nil || !installed {
		return nil //nolint:nilerr // it does not say, or was wiped since its facts were read
	}
	return checkUpgradable(s, made, version.Tag)
}

// lookBriefly is how long a machine has to answer that somebody only wants to know of what an install would do to it.
const lookBriefly = time.Second

// inMaintenance says of each server whether a Talos in maintenance mode answers there. Only servers that were added by hand
// are installed from it, so only they are looked at.
func (o *Operations) inMaintenance(ctx context.Context, servers ...fleet.Server) map[string]bool {
	ctx, cancel := context.WithTimeout(ctx, lookBriefly)
	defer cancel()
	found := make([]bool, len(servers))
	operation.ForEachParallel(len(servers), func(i int) {
		if s := servers[i]; s.Provider == fleet.Manual && !s.IsNode() {
			door := o.ProbeTalos(ctx, s)
			found[i] = door.Err == nil && !door.Configured
		}
	})
	out := map[string]bool{}
	for i, s := range servers {
		out[s.ID] = found[i]
	}
	return out
}
