package install

import (
	"context"
	"slices"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

// imageProbeTimeout limits the wait for an image. The factory takes a minute or two to build a new one.
const imageProbeTimeout = 10 * time.Second

// Preflight runs the checks of Install that need no machine, and looks for the image. s need not be stored.
// imageReady is false without an error while the factory is building the image.
func (o *Operations) Preflight(ctx context.Context, s fleet.Server) (imageReady bool, err error) {
	if err := o.checkServerAndConfig(ctx, s); err != nil {
		return false, err
	}
	if _, err := o.PrivateNetwork().Required(ctx, s.Assignment.ClusterID); err != nil { // it may have lost its network
		return false, err
	}
	if err := o.checkTalosVersion(ctx, s, false); err != nil {
		return false, err
	}
	return o.probeImage(ctx, s, o.withDelivery(s, Options{}))
}

func (o *Operations) probeImage(ctx context.Context, s fleet.Server, options Options) (ready bool, err error) {
	image, viaManager := o.Images[s.Architecture], o.usesImageCache(options)
	fromFactory := image == ""
	if fromFactory {
		rendered, err := o.Renderer.MachineConfig(ctx, s)
		if err != nil {
			return false, err
		}
		if image, err = o.prepareFactoryImage(ctx, s, rendered, options.Delivery, viaManager); err != nil {
			return false, err
		}
	}

	timeout := fleet.Errorf(fleet.Unavailable, "no response within %s", imageProbeTimeout).WithHint("try again later")
	probe, cancel := context.WithTimeoutCause(ctx, imageProbeTimeout, timeout)
	defer cancel()
	if viaManager { // a cached image is enough
		err = o.ImageCache.Prepare(probe, image, "")
	} else {
		_, err = o.Factory.CheckImage(probe, image)
	}
	if isBuilding := err != nil && fromFactory && probe.Err() != nil; isBuilding {
		return false, ctx.Err()
	}
	return err == nil, err
}

// EstimateCloudInstall returns how long Cloud servers that are installed in parallel take to become nodes of c.
func (o *Operations) EstimateCloudInstall(ctx context.Context, c fleet.Cluster) (total time.Duration, err error) {
	phases := Phases()
	if c.BootstrappedAt.IsZero() {
		phases = append(phases, PhaseBootstrap, PhaseAPI)
	}
	extensions, err := o.Store.ExtensionsOf(ctx, fleet.Server{Assignment: fleet.Assignment{ClusterID: c.ID}})
	if err != nil {
		return 0, err
	}
	if len(extensions) > 0 {
		phases = append(phases, PhaseUpgrade)
	}

	times, err := o.phaseTimes(ctx)
	for _, t := range times {
		if t.Provider == fleet.HetznerCloud && slices.Contains(phases, t.Phase) {
			total += t.Duration
		}
	}
	return total, err
}
