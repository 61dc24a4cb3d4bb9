package install

import (
	"context"
	"crypto/rand"
	"net/netip"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/operation"
	"github.com/talos-manager/talos-manager/internal/remote/rescue"
	"github.com/talos-manager/talos-manager/internal/store"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

// writeBootData writes a one-time code to the machine and stores its hash. A repeated step makes a new code, so that a
// half-written one is never valid.
func (o *Operations) writeBootData(ctx context.Context, run *workflow.Run, s fleet.Server) error {
	state, err := installStateKey.Get(run)
	if err != nil {
		return err
	}

	_, session, _, err := o.connectAndFindDisk(ctx, run, s, state) // disk names may have changed after another boot
	if err != nil {
		return err
	}
	defer session.Close()

	code := rand.Text()
	if delivery, err := o.deliveryMethod(run); err != nil {
		return err
	} else if delivery == fleet.Push {
		return o.writePushBootData(ctx, run, session, s, state)
	}

	codeless, err := o.writePullBootData(ctx, run, session, s, state, code)
	if err != nil {
		return err
	}
	return o.storeConfigCode(ctx, run, s, code, codeless)
}

// storeConfigCode lets the machine that presents the code and its UUID fetch the config. If its image cannot send a code
// (codeless), the UUID and the server's own address are enough.
func (o *Operations) storeConfigCode(ctx context.Context, run *workflow.Run, s fleet.Server, code string, codeless bool) error {
	_, err := o.Store.CreateConfigCode(ctx, store.ConfigCode{
		ID: fleet.NewID(), ServerID: s.ID, OperationID: run.ID(), CodeHash: operation.HashConfigCode(code), UUID: s.NodeUUID(), NoCode: codeless,
		CreatedAt: o.Now(), ExpiresAt: o.Now().Add(configCodeTTL),
	})
	return err
}

// writePullBootData writes to META what the first boot reads, and adds the talos.config kernel argument to a plain image.
// Factory images get it from their schematic. codeless reports that the image has our address built in without a code, as the
// Rails application required.
func (o *Operations) writePullBootData(ctx context.Context, run *workflow.Run, session *rescue.Session, s fleet.Server, state installState, code string) (codeless bool, err error) {
	values, err := o.metaValues(ctx, run, s)
	if err != nil {
		return false, err
	}
	values[rescue.MetaDownloadURLCode] = code
	meta, err := session.WriteMeta(ctx, state.Disk, values)
	if err != nil {
		return false, err
	}

	run.Log(ctx, "META holds %s", meta)
	if !state.PlainImage {
		run.Log(ctx, "the schematic points to %s", o.URL)
		return false, nil
	}

	image := rescue.Image{Disk: state.Disk, Architecture: s.Architecture, Firmware: state.Firmware, CodelessArgPrefix: "talos.config=" + o.URL + "/config?uuid="}
	argument, err := session.AddKernelArgument(ctx, image, "talos.config="+o.configURL())
	if err != nil {
		return false, err
	}

	run.Log(ctx, "kernel argument talos.config is in %s", argument.Location)
	if argument.HasCodelessArg {
		run.Warn(ctx, "the image sets its own talos.config without a one-time code: only the machine's UUID and address identify it")
	}
	return argument.HasCodelessArg, nil
}

// metaValues returns the machine's META values other than the one-time code, for any boot method.
func (o *Operations) metaValues(ctx context.Context, run *workflow.Run, s fleet.Server) (rescue.Meta, error) {
	options, err := installOptions(run)
	if err != nil {
		return nil, err
	}
	return o.metaValuesFor(ctx, s, options)
}

func (o *Operations) metaValuesFor(ctx context.Context, s fleet.Server, options Options) (rescue.Meta, error) {
	values := rescue.Meta{}
	if s.UUIDOverride != "" {
		values[rescue.MetaUUIDOverride] = s.UUIDOverride
	}
	if !options.StaticNetwork {
		return values, nil
	}
	c, err := o.Store.Cluster(ctx, s.Assignment.ClusterID)
	if err != nil {
		return nil, err
	}
	if fleet.IsNewerMinor("v1.9.0", c.NextTalos()) { // it does not know links by their enx… names
		return nil, fleet.Errorf(fleet.Refused, "Talos %s of cluster %s cannot read a static network for server %s from META: before v1.9, Talos cannot select an interface by MAC address", c.NextTalos(), c.Name, s.Name).
			WithCause(fleet.Cause{Code: fleet.CodeNetwork}).WithHint("install a later Talos version, or provide DHCP for the machine")
	}
	n, err := o.staticNetwork(ctx, s)
	if err != nil {
		return nil, err
	}
	values[rescue.MetaNetworkConfig], err = n.YAML()
	return values, err
}

// staticNetwork returns the rescue system's network settings, or the private network of a server without a public address.
func (o *Operations) staticNetwork(ctx context.Context, s fleet.Server) (rescue.Network, error) {
	if s.IPv4 == "" && s.IPv6Net == "" && s.Assignment.PrivateIP != "" {
		return o.privateNetwork(ctx, s)
	}
	n, err := rescue.StaticNetwork(s.Name, s.Facts, s.Provider != fleet.Manual)
	n.Hostname = s.Hostname()

	// The Cloud's rescue system has ::2 in the server's network. An installed system has ::1, where the manager expects it.
	if addr, parseErr := netip.ParseAddr(s.IPv6); parseErr == nil && s.Provider == fleet.HetznerCloud {
		for i, p := range n.Addresses {
			if p.Addr().Is6() {
				n.Addresses[i] = netip.PrefixFrom(addr, p.Bits())
			}
		}
	}
	return n, err
}

// privateNetwork returns the VLAN of the cluster's vSwitch on the interface that is up. The gateway is the network's first
// address, as it is in a vSwitch coupled with a Cloud network, and by convention elsewhere.
func (o *Operations) privateNetwork(ctx context.Context, s fleet.Server) (rescue.Network, error) {
	c, err := o.Store.Cluster(ctx, s.Assignment.ClusterID)
	if err != nil {
		return rescue.Network{}, err
	}
	ip, ipErr := netip.ParseAddr(s.Assignment.PrivateIP)
	private, netErr := netip.ParsePrefix(c.PrivateNetwork)
	if c.VSwitchID == "" || ipErr != nil || netErr != nil {
		return rescue.Network{}, fleet.Errorf(fleet.Refused, "server %s has no public address, and cluster %s has no vSwitch with a private network to reach it", s.Name, c.Name).
			WithCause(fleet.Cause{Code: fleet.CodeNetwork}).
			WithHint("set the cluster's vSwitch and private network (%s), and the server's private IP (%s)",
				fleet.Command("cluster update", c.Name, "--vswitch", fleet.NamePlaceholder, "--private-network", "CIDR"), fleet.Command("server assign", s.Ref(), "--private-ip", "ADDRESS"))
	}

	v, err := o.Store.VSwitch(ctx, c.VSwitchID)
	if err != nil {
		return rescue.Network{}, err
	}
	n := rescue.Network{Hostname: s.Hostname(), VLAN: &rescue.VLAN{
		ID: v.VLAN, Address: netip.PrefixFrom(ip, private.Bits()), Gateway: private.Masked().Addr().Next(),
	}}
	for _, nic := range s.Facts.NICs {
		if n.MAC == "" || nic.Up {
			n.MAC = nic.MAC
		}
	}

	return n, n.Check(s.Name)
}
