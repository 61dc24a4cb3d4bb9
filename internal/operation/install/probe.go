package install

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/operation"
	"github.com/talos-manager/talos-manager/internal/rescue"
	"github.com/talos-manager/talos-manager/internal/talos"
)

// Found is what answers at a server's address.
type Found string

// What can answer.
const (
	FoundNothing     Found = "nothing"     // neither SSH nor Talos answers
	FoundRescue      Found = "rescue"      // a rescue system that lets us in
	FoundInstalled   Found = "installed"   // SSH lets us in, but its system runs from a disk: nothing is done to it
	FoundStranger    Found = "stranger"    // SSH answers, and does not let us in
	FoundMaintenance Found = "maintenance" // Talos in maintenance mode
	FoundTalos       Found = "talos"       // a Talos that has a config
)

// Probed is what a look at a server found.
type Probed struct {
	Found   Found
	HostKey string // SHA-256 fingerprint of the SSH host key that answered, "" if none
	// Certificate is the fingerprint of the Talos certificate that answered, "" if none.
	Certificate string
	Facts       fleet.Facts    // what it said of itself; zero if it was not asked
	Text        string         // one sentence for people
	Hint        string         // what to do next
	Ways        []fleet.Remedy // on, as Hint has them
}

// advised is p with what to do next.
func (p Probed) advised(a fleet.Advice) Probed {
	p.Hint, p.Ways = a.Text, a.Remedies
	return p
}

// Probe looks at what answers at the address of a server that was added by hand, and stores the facts of a rescue
// system or of a Talos in maintenance mode, unless the server is a node, or another machine than before answers: whoever
// installs that is asked. It changes nothing on the machine.
func (o *Operations) Probe(ctx context.Context, actor, ref string) (Probed, error) {
	s, err := o.Store.Server(ctx, ref)
	if err != nil {
		return Probed{}, err
	}
	if s.Provider != fleet.Manual {
		return Probed{}, fleet.Errorf(fleet.Invalid, "server %s was not added by hand: %s says where its rescue system is", s.Name, s.Provider).
			WithHint("%s boots it and asks the machine what it is", fleet.Command("server rescue", s.Name))
	}
	p, err := o.look(ctx, s, true)
	if err != nil || p.Facts.At.IsZero() {
		return p, err
	}
	again := fleet.Advicef("%s", fleet.Command("server install", s.Name))
	if s.IsNode() {
		again = fleet.Advicef("%s, then assign it to its cluster again, and %s", operation.UnassignCommand(s), again)
	}

	if was, is := s.Facts.UUID, p.Facts.UUID; was != "" && is != was && is != s.NodeUUID() {
		p.Text += fmt.Sprintf("; it is another machine than before: that was %s %s with UUID %s, this is %s %s with UUID %s",
			s.Facts.Manufacturer, s.Facts.Product, was, p.Facts.Manufacturer, p.Facts.Product, is)
		return p.advised(fleet.Advicef("look whose address it is. If it took the other's place: %s asks, and goes on with it", again)), nil
	}
	if s.IsNode() {
		p.Text += fmt.Sprintf("; %s was a node of its cluster, and does not run as one now", s.Name)
		return p.advised(fleet.Advicef("if it does not come back by itself, install it again: %s", again)), nil
	}

	if _, err := o.noteChanges(ctx, actor, s, p.Facts); err != nil {
		return p, err
	}
	return p, o.Store.SetFacts(ctx, s.ID, p.Facts)
}

// look finds out what answers at the address of a server that was added by hand; facts says whether to ask it what it
// is. An error is one of the context.
func (o *Operations) look(ctx context.Context, s fleet.Server, facts bool) (Probed, error) {
	p := o.lookSSH(ctx, s)
	if p.Found == FoundNothing {
		p = o.lookTalos(ctx, s, facts)
	}
	if !facts {
		p.Facts = fleet.Facts{}
	}
	return p, ctx.Err()
}

// lookSSH says what answers at the SSH port. A rescue system is asked for its facts: they tell that it is one.
func (o *Operations) lookSSH(ctx context.Context, s fleet.Server) Probed {
	session, err := o.open(ctx, s, s.HostKeys())
	switch {
	case errors.Is(err, rescue.ErrHostKey):
		return Probed{Found: FoundStranger, Text: err.Error()}.advised(fleet.AdviceOf(err))
	case fleet.KindOf(err) == fleet.Unauthorized:
		return Probed{Found: FoundStranger, Text: "SSH at " + s.Address() + " does not let us in as root"}.advised(
			fleet.Advicef("boot the server's rescue system and put the program's public key into /root/.ssh/authorized_keys there: %s prints it", fleet.Command("ssh-key show", "")))
	case err != nil:
		return Probed{Found: FoundNothing, Text: err.Error()}.advised(fleet.AdviceOf(err))
	}
	defer session.Close()

	p := Probed{Found: FoundRescue, HostKey: session.HostKey, Text: "a rescue system answers"}
	p.Facts, err = session.Facts(ctx)
	switch {
	case fleet.KindOf(err) == fleet.Refused:
		p.Found, p.Text = FoundInstalled, err.Error()
		p = p.advised(fleet.AdviceOf(err))
	case err != nil:
		p.Found, p.Text = FoundNothing, err.Error()
		p = p.advised(fleet.AdviceOf(err))
	default:
		p.Facts.At = o.Now()
	}

	return p
}

// lookTalos says what answers at the port of Talos' API.
func (o *Operations) lookTalos(ctx context.Context, s fleet.Server, facts bool) Probed {
	nothing := Probed{Found: FoundNothing, Text: "neither SSH nor Talos answers at " + s.Address()}.advised(
		fleet.Advicef("boot the server's rescue system with the program's public key in it (%s prints it), or a Talos image without a config", fleet.Command("ssh-key show", "")))
	door := o.ProbeTalos(ctx, s)
	switch {
	case door.Configured:
		p := o.lookNode(ctx, s)
		p.Certificate = door.Fingerprint
		return p
	case door.Err != nil:
		return nothing
	}

	p := Probed{Found: FoundMaintenance, Certificate: door.Fingerprint, Text: "a Talos in maintenance mode answers at " + s.Address()}
	if !facts {
		return p
	}
	_, said, err := o.ask(ctx, s, door.Fingerprint)
	if err != nil {
		p.Text += ", and does not say what machine it is: " + err.Error()
		return p
	}

	if p.Facts = said; said.UUID == s.NodeUUID() { // of another machine, nothing is known
		p.Facts = withOld(said, s)
	}
	return p
}

// lookNode says whose node a Talos is that has a config: of its server's cluster, of another one of ours, or a stranger.
func (o *Operations) lookNode(ctx context.Context, s fleet.Server) Probed {
	stranger := Probed{
		Found: FoundTalos, Text: "a Talos of a cluster that is not known here answers at " + s.Address(),
		Hint: "if nobody needs it, reset it: talosctl reset --reboot puts it into maintenance mode",
	}
	clusters, err := o.Store.Clusters(ctx)
	if err != nil {
		return stranger
	}

	if own := slices.IndexFunc(clusters, func(c fleet.Cluster) bool { return c.ID == s.Assignment.ClusterID }); own > 0 {
		clusters[0], clusters[own] = clusters[own], clusters[0] // asked first
	}
	for _, c := range clusters {
		node, err := o.ConnectWith(ctx, &c, s)
		if err != nil {
			continue
		}
		var version talos.Version
		err = talos.Look(ctx, func(ctx context.Context) (err error) {
			version, err = node.Version(ctx)
			return err
		})
		node.Close()
		if err != nil {
			continue
		}
		p := Probed{Found: FoundTalos, Text: fmt.Sprintf("node %s of cluster %s answers at %s, with Talos %s", s.Name, c.Name, s.Address(), version.Tag)}
		if c.ID == s.Assignment.ClusterID {
			return p.advised(fleet.Advicef("%s says how it is", fleet.Command("cluster health", c.Name)))
		}
		p.Text = fmt.Sprintf("a node of cluster %s answers at %s, with Talos %s, though the server is not assigned to it", c.Name, s.Address(), version.Tag)
		return p.advised(fleet.Advicef("%s, if it is to stay one; else reset it: talosctl reset --reboot", fleet.Command("server assign", s.Name, "--cluster", c.Name)))
	}

	return stranger
}
