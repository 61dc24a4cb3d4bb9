package install

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/remote/rescue"
	"github.com/talos-manager/talos-manager/internal/remote/talos"
)

// Found identifies what answers at a server's address.
type Found string

// The possible results of a probe.
const (
	FoundNothing     Found = "nothing"     // neither SSH nor Talos answers
	FoundRescue      Found = "rescue"      // a rescue system that accepts our key
	FoundInstalled   Found = "installed"   // SSH accepts our key, but the system runs from a disk and is left alone
	FoundNoAccess    Found = "stranger"    // SSH answers, but we cannot log in
	FoundMaintenance Found = "maintenance" // Talos in maintenance mode
	FoundTalos       Found = "talos"       // a Talos that has a config
)

// ProbeResult is the result of probing a server.
type ProbeResult struct {
	Found   Found
	HostKey string // SHA-256 fingerprint of the SSH host key that answered, "" if none
	// Certificate is the fingerprint of the Talos certificate that answered, "" if none.
	Certificate string
	Facts       fleet.Facts    // zero if they were not read
	Text        string         // one sentence for people
	Hint        string         // what to do next
	Remedies    []fleet.Remedy // the commands in Hint
}

func (p ProbeResult) withAdvice(a fleet.Advice) ProbeResult {
	p.Hint, p.Remedies = a.Text, a.Remedies
	return p
}

// Probe finds out what answers at the address of a manually added server. It stores the facts of a rescue system or a Talos in
// maintenance mode, unless the server is a node or a different machine answers; an install would ask about that. It changes
// nothing on the machine.
func (o *Operations) Probe(ctx context.Context, actor, ref string) (ProbeResult, error) {
	s, err := o.Store.Server(ctx, ref)
	if err != nil {
		return ProbeResult{}, err
	}
	if s.Provider != fleet.Manual {
		return ProbeResult{}, fleet.Errorf(fleet.Invalid, "server %s was not added manually: %s manages its rescue system", s.Name, s.Provider).
			WithHint("%s boots it and inspects the hardware", fleet.Command("server rescue", s.Ref()))
	}
	p, err := o.probeServer(ctx, s, true)
	if err != nil || p.Facts.At.IsZero() {
		return p, err
	}
	reinstall := fleet.Advicef("%s", fleet.Command("server install", s.Ref()))
	if s.IsNode() {
		reinstall = fleet.Advicef("%s, then assign it to its cluster again, and %s", fleet.UnassignCommand(s.Ref()), reinstall)
	}

	if oldUUID, newUUID := s.Facts.UUID, p.Facts.UUID; oldUUID != "" && newUUID != oldUUID && newUUID != s.NodeUUID() {
		p.Text += fmt.Sprintf("; the machine has changed: it was %s %s with UUID %s, and is now %s %s with UUID %s",
			s.Facts.Manufacturer, s.Facts.Product, oldUUID, p.Facts.Manufacturer, p.Facts.Product, newUUID)
		return p.withAdvice(fleet.Advicef("check which server has this address. If the machine was replaced, %s continues after confirmation", reinstall)), nil
	}
	if s.IsNode() {
		p.Text += fmt.Sprintf("; %s was a node of its cluster, but is not running as one", s.Name)
		return p.withAdvice(fleet.Advicef("if it does not recover, reinstall it: %s", reinstall)), nil
	}

	if _, err := o.auditHardwareChanges(ctx, actor, s, p.Facts); err != nil {
		return p, err
	}
	return p, o.Store.SetFacts(ctx, s.ID, p.Facts)
}

// probeServer finds out what answers at the address of a manually added server. The only error is the context's.
func (o *Operations) probeServer(ctx context.Context, s fleet.Server, withFacts bool) (ProbeResult, error) {
	p := o.probeSSH(ctx, s)
	if p.Found == FoundNothing {
		p = o.probeTalosPort(ctx, s, withFacts)
	}
	if !withFacts {
		p.Facts = fleet.Facts{}
	}
	return p, ctx.Err()
}

// probeSSH probes the SSH port. It reads the facts, because they show whether this is a rescue system.
func (o *Operations) probeSSH(ctx context.Context, s fleet.Server) ProbeResult {
	session, err := o.openRescue(ctx, s, s.HostKeys())
	switch {
	case errors.Is(err, rescue.ErrHostKey):
		return ProbeResult{Found: FoundNoAccess, Text: err.Error()}.withAdvice(fleet.AdviceOf(err))
	case fleet.KindOf(err) == fleet.Unauthorized:
		return ProbeResult{Found: FoundNoAccess, Text: "SSH at " + s.Address() + " denies the manager root access"}.withAdvice(
			fleet.Advicef("boot the server's rescue system and add the manager's public key to /root/.ssh/authorized_keys: %s prints it", fleet.Command("ssh-key show", "")))
	case err != nil:
		return ProbeResult{Found: FoundNothing, Text: err.Error()}.withAdvice(fleet.AdviceOf(err))
	}
	defer session.Close()

	p := ProbeResult{Found: FoundRescue, HostKey: session.HostKeyFingerprint, Text: "a rescue system responds"}
	p.Facts, err = session.Facts(ctx)
	switch {
	case fleet.KindOf(err) == fleet.Refused:
		p.Found, p.Text = FoundInstalled, err.Error()
		p = p.withAdvice(fleet.AdviceOf(err))
	case err != nil:
		p.Found, p.Text = FoundNothing, err.Error()
		p = p.withAdvice(fleet.AdviceOf(err))
	default:
		p.Facts.At = o.Now()
	}

	return p
}

func (o *Operations) probeTalosPort(ctx context.Context, s fleet.Server, withFacts bool) ProbeResult {
	nothing := ProbeResult{Found: FoundNothing, Text: "neither SSH nor Talos responds at " + s.Address()}.withAdvice(
		fleet.Advicef("boot the server's rescue system with the manager's public key in it (%s prints it), or a Talos image without a config", fleet.Command("ssh-key show", "")))
	probe := o.Prober.Talos(ctx, s)
	switch {
	case probe.Configured:
		p := o.probeConfiguredTalos(ctx, s)
		p.Certificate = probe.Fingerprint
		return p
	case probe.Err != nil:
		return nothing
	}

	p := ProbeResult{Found: FoundMaintenance, Certificate: probe.Fingerprint, Text: "Talos responds in maintenance mode at " + s.Address()}
	if !withFacts {
		return p
	}
	_, facts, err := o.queryMaintenance(ctx, s, probe.Fingerprint)
	if err != nil {
		p.Text += ", but does not report its hardware: " + err.Error()
		return p
	}

	if p.Facts = facts; facts.UUID == s.NodeUUID() { // the old facts do not apply to another machine
		p.Facts = mergeRescueFacts(facts, s)
	}
	return p
}

// probeConfiguredTalos finds out whether a configured Talos belongs to its server's cluster, another of our clusters, or an unknown one.
func (o *Operations) probeConfiguredTalos(ctx context.Context, s fleet.Server) ProbeResult {
	unknown := ProbeResult{
		Found: FoundTalos, Text: "a Talos node of an unknown cluster responds at " + s.Address(),
		Hint: "if it is not needed, reset it: talosctl reset --reboot puts it into maintenance mode",
	}
	clusters, err := o.Store.Clusters(ctx)
	if err != nil {
		return unknown
	}

	if own := slices.IndexFunc(clusters, func(c fleet.Cluster) bool { return c.ID == s.Assignment.ClusterID }); own > 0 {
		clusters[0], clusters[own] = clusters[own], clusters[0] // try its own cluster first
	}
	for _, c := range clusters {
		node, err := o.ConnectWith(ctx, &c, s)
		if err != nil {
			continue
		}
		var version talos.Version
		err = o.Prober.Query(ctx, func(ctx context.Context) (err error) {
			version, err = node.Version(ctx)
			return err
		})
		node.Close()
		if err != nil {
			continue
		}
		p := ProbeResult{Found: FoundTalos, Text: fmt.Sprintf("node %s of cluster %s responds at %s, with Talos %s", s.Name, c.Name, s.Address(), version.Tag)}
		if c.ID == s.Assignment.ClusterID {
			return p.withAdvice(fleet.Advicef("%s shows its state", fleet.Command("cluster health", c.Name)))
		}
		p.Text = fmt.Sprintf("a node of cluster %s responds at %s, with Talos %s, but the server is not assigned to it", c.Name, s.Address(), version.Tag)
		return p.withAdvice(fleet.Advicef("%s, to keep it as a node; otherwise reset it: talosctl reset --reboot", fleet.Command("server assign", s.Ref(), "--cluster", c.Name)))
	}

	return unknown
}
