package install

import (
	"cmp"
	"context"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/verdict"
	"github.com/talos-manager/talos-manager/internal/manage/patches"
	"github.com/talos-manager/talos-manager/internal/operation"
	"github.com/talos-manager/talos-manager/internal/operation/probe"
	"github.com/talos-manager/talos-manager/internal/remote/imagefactory"
	"github.com/talos-manager/talos-manager/internal/store"
)

// Predictions of an install use package verdict, as the install itself does. They rely on the records and on the machine's last facts.

// predictVerdict returns the verdict on an install that has not started. maintenance is set if Talos is known to answer in
// maintenance mode.
func (o *Operations) predictVerdict(ctx context.Context, s fleet.Server, options Options, maintenance bool) (verdict.Verdict, fleet.DiskPolicy, error) {
	input, err := o.verdictInput(ctx, s, options)
	if err != nil {
		return verdict.Verdict{}, "", err
	}
	input.InMaintenanceMode = maintenance
	if !maintenance {
		if input.Image, err = o.predictImage(ctx, s, options); err != nil {
			return verdict.Verdict{}, "", err
		}
	}
	return verdict.Predict(input), input.Policy, nil
}

// predictImage describes the image without contacting the factory. It returns the zero value if the inputs of the server's config are invalid.
func (o *Operations) predictImage(ctx context.Context, s fleet.Server, options Options) (verdict.Image, error) {
	boot := options.Boot
	if boot == fleet.BootAuto {
		var err error
		if boot, _, err = o.preferredBootMethod(ctx, s); err != nil {
			return verdict.Image{}, err
		}
	}
	if boot == fleet.BootKexec {
		return verdict.Image{Kexec: options.Boot == fleet.BootKexec}, nil
	}
	if plain := o.Images[s.Architecture]; plain != "" {
		return verdict.Image{File: plain}, nil
	}
	cfg, err := o.Renderer.CollectInput(ctx, s)
	if err != nil {
		return verdict.Image{}, ctx.Err() // the install is refused for that anyway
	}
	sector, err := imageSectorSize(cfg)
	return verdict.Image{File: o.Factory.ImageURL("", cfg.Input.TalosVersion, "metal", string(s.Architecture)), SectorBytes: sector}, err
}

// imageSectorSize returns the disk sector size, in bytes, for which the factory builds the server's image.
func imageSectorSize(rendered patches.ServerConfig) (int, error) {
	schematic, err := imagefactory.ParseSchematic(rendered.Schematic.YAML)
	return cmp.Or(int(schematic.SectorSize), 512), err
}

// predictProblems returns why an install of the server would be refused or fail now, and what it would ask.
func (o *Operations) predictProblems(ctx context.Context, s fleet.Server, options Options, maintenance bool) (problems []Problem, questions []string, err error) {
	fails := func(err error) { problems = append(problems, problemFrom(err)) }
	refused := func(err error) {
		fails(err)
		problems[len(problems)-1].Kind = fleet.KindOf(err)
	}
	if err := o.checkCanStart(ctx, s, options.Delivery); err != nil {
		if ctx.Err() != nil {
			return nil, nil, ctx.Err()
		}
		refused(err)
	} else if err := o.checkTalosVersion(ctx, s, maintenance || options.Boot == fleet.BootKexec); err != nil && s.Provider == fleet.Manual {
		fails(err) // Install leaves this check to a step
	} else if err != nil {
		refused(err)
	}

	if err := o.checkKexecPossible(s); err != nil && options.Boot == fleet.BootKexec && !maintenance {
		refused(err)
	}
	busy, err := o.Store.Operations(ctx, store.OperationFilter{ServerID: s.ID, Active: true, Limit: 1})
	if err != nil {
		return nil, nil, err
	}

	if len(busy) > 0 {
		refused(fleet.Errorf(fleet.Conflict, "server %s has operation %s (%s), which is %s", s.Name, busy[0].ID, busy[0].Kind, busy[0].State).
			WithHint("wait for it, or cancel it: %s", fleet.Command("operation cancel", busy[0].ID)))
	}
	switch {
	case s.Facts.At.IsZero() && maintenance:
		return problems, []string{"an unknown machine responds in maintenance mode: the install asks you to confirm its identity, and again if its disk holds data"}, nil
	case s.Facts.At.IsZero():
		return problems, []string{"its disks are not known yet: the install asks for confirmation if the install disk holds data"}, nil
	}

	if err := o.checkUUID(ctx, s); err != nil && !options.OverrideUUID {
		fails(err)
	}
	if !s.Assignment.Assigned() { // already refused above
		return problems, nil, nil
	}

	v, _, err := o.predictVerdict(ctx, s, options, maintenance)
	for _, err := range v.Refusals {
		fails(err)
	}
	if len(problems) == 0 && v.Disk.Name != "" {
		if err := o.checkDiskSelector(ctx, s, v, options.Boot, maintenance); err != nil {
			fails(err)
		}
	}
	if v.AlreadyInstalled {
		if err := o.precheckUpgradable(ctx, s); err != nil {
			fails(err)
		}
	}
	if v.Question.Text != "" {
		questions = []string{v.Question.Text}
	}
	return problems, questions, err
}

// precheckUpgradable runs checkUpgradable on the Talos that answers in maintenance mode now. Anything that cannot be determined
// is left to the install.
func (o *Operations) precheckUpgradable(ctx context.Context, s fleet.Server) error {
	rendered, err := o.Renderer.MachineConfig(ctx, s)
	if err != nil {
		return nil //nolint:nilerr // one of the problems already
	}
	ctx, cancel := o.Prober.WithTimeout(ctx, probe.Preview)
	defer cancel()
	version, facts, err := o.queryMaintenance(ctx, s, "")
	if _, installed := verdict.SystemDisk(facts); err != nil || !installed {
		return nil //nolint:nilerr // it does not say, or was wiped since its facts were read
	}
	return checkUpgradable(s, rendered, version.Tag)
}

// probeMaintenanceMode reports, by server ID, whether Talos answers in maintenance mode. It probes only manually added servers,
// because only they are installed from that mode.
func (o *Operations) probeMaintenanceMode(ctx context.Context, servers ...fleet.Server) map[string]bool {
	ctx, cancel := o.Prober.WithTimeout(ctx, probe.Preview)
	defer cancel()
	found := make([]bool, len(servers))
	operation.ForEachParallel(len(servers), func(i int) {
		if s := servers[i]; s.Provider == fleet.Manual && !s.IsNode() {
			handshake := o.Prober.Talos(ctx, s)
			found[i] = handshake.Err == nil && !handshake.Configured
		}
	})
	out := map[string]bool{}
	for i, s := range servers {
		out[s.ID] = found[i]
	}
	return out
}
