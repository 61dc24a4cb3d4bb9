package machineconfig

import (
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"slices"

	"github.com/siderolabs/talos/pkg/machinery/config"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

// Render refuses a config that works on no node. This file judges a config that Render makes: for the server that is to run it, and for what
// Talos accepts but does not do.

// Node is what is known of the server that is to run a config. Any field may be empty: a patch that is linted has no server.
type Node struct {
	Runs      bool            `json:"Runs"` // it has joined its cluster
	Provider  fleet.Provider  `json:"Provider"`
	Address   string          `json:"Address"` // at which the manager reaches it
	IPv4      string          `json:"IPv4"`    // public
	IPv6      string          `json:"IPv6"`
	PrivateIP string          `json:"PrivateIP"` // of its assignment; it has that address only if a patch says so
	Disks     []fleet.Disk    `json:"Disks"`
	Observed  *fleet.Observed `json:"Observed"` // nil unless it runs and has been asked
}

// NodeOf builds a Node from a server's record.
func NodeOf(s *fleet.Server) Node {
	return Node{
		Runs: s.IsNode(), Provider: s.Provider, Address: s.Address(), IPv4: s.IPv4, IPv6: s.IPv6, PrivateIP: s.Assignment.PrivateIP,
		Disks: s.CurrentFacts().Disks, Observed: s.Observed,
	}
}

// judgement is what a valid config means for one node.
type judgement struct {
	refusals []problem // the node would certainly stop working, or never start
	warnings []problem // a part of the config has no effect, or may do harm
}

// judge runs every check on a config that is valid.
func (n *Node) judge(c config.Provider, in *Input) (j judgement) {
	j.add(n.judgeSubnets(c))
	j.add(n.judgeFirewall(c))
	j.warnings = append(j.warnings, n.uplinkWarnings(c, in)...)
	j.add(n.judgeVolumes(c, in))
	j.warnings = append(j.warnings, n.workerWarnings(c, in.TalosVersion)...)
	j.warnings = append(j.warnings, kubeFileWarnings(c, in.TalosVersion)...)
	j.warnings = append(j.warnings, kubeArgumentWarnings(c, in.TalosVersion)...)
	return j
}

func (j *judgement) add(other judgement) {
	j.refusals, j.warnings = append(j.refusals, other.refusals...), append(j.warnings, other.warnings...)
}

func (j judgement) all() []problem { return slices.Concat(j.refusals, j.warnings) }

// Verdict is a machine config, and what speaks against it on one server.
type Verdict struct {
	YAML     []byte    // as Render makes it
	Refusals []Finding // the node would stop working, or never start
	Warnings []Finding // a part of the config has no effect, or may do harm
}

// Finding is one thing that speaks against a config. As an error it names the patch, line and field, and has the way to write it as its hint.
type Finding struct {
	error
	Problem string // without its place: the same wherever its cause stands
}

// Unwrap returns the error that has the hint and the place.
func (f Finding) Unwrap() error { return f.error }

// Judge renders a config and judges it for a node. The error is that of RenderFor.
func (c *Cache) Judge(ctx context.Context, in Input, node Node) (v Verdict, err error) {
	var j judgement
	if v.YAML, j, err = c.judge(ctx, in, node, false); err != nil {
		return v, err
	}
	for _, p := range j.refusals {
		v.Refusals = append(v.Refusals, Finding{c.locate(ctx, &in, &node, p), p.text})
	}
	for _, p := range j.warnings {
		v.Warnings = append(v.Warnings, Finding{c.locate(ctx, &in, &node, p), p.text})
	}
	v.Warnings = append(v.Warnings, c.maker.patchWarnings(&in)...)
	return v, ctx.Err()
}

// JudgeQuick is Judge for a caller that holds a lock: it returns no warnings, and refusals without their places. The error is that of RenderQuick.
func (c *Cache) JudgeQuick(in Input, node Node) (v Verdict, err error) {
	var j judgement
	v.YAML, j, err = c.judge(context.Background(), in, node, true)
	for _, p := range j.refusals {
		v.Refusals = append(v.Refusals, Finding{errors.New(p.text), p.text})
	}
	return v, err
}

// judgeKey is all that a judgement depends on.
type judgeKey struct{ input, node Key }

func (c *Cache) judge(ctx context.Context, in Input, node Node, inHurry bool) ([]byte, judgement, error) {
	r, err := c.render(ctx, in, inHurry)
	if err != nil {
		return nil, judgement{}, err
	}
	facts, err := json.Marshal(node)
	if err != nil {
		return nil, judgement{}, err
	}
	key := judgeKey{r.key, sha256.Sum256(facts)}
	if j, ok := c.judgements.get(key); ok {
		return r.text, j, nil
	}

	if r.config == nil { // the text came from the cache
		if r.config, err = c.maker.assemble(&in); err != nil {
			return nil, judgement{}, err
		}
	}
	j := node.judge(r.config, &in)
	c.judgements.put(key, j, overhead*int64(1+len(j.all())))
	return r.text, j, nil
}

// assemble applies the patches of an input that is known to render.
func (m *maker) assemble(in *Input) (config.Provider, error) {
	k, err := m.begin(in, sha256.Sum256(in.Secrets))
	if err != nil {
		return nil, err
	}
	d, err := k.applyUpTo(k.users(), nil)
	if err != nil {
		return nil, err
	}
	return d.container()
}

// causeKey is a problem and the patch that causes it; the zero patch if none does.
type causeKey struct {
	problem problem
	patch   Patch
}

// locate names the patch, line and field behind a problem. The search renders the config many times, so its result is reused for every server
// that has the same problem and the same patch.
func (c *Cache) locate(ctx context.Context, in *Input, node *Node, p problem) error {
	for _, patch := range append(slices.Clone(in.Patches), Patch{}) {
		if err, ok := c.causes.get(causeKey{p, patch}); ok {
			return err
		}
	}

	k, err := c.maker.begin(in, sha256.Sum256(in.Secrets))
	if err != nil {
		return err
	}
	k.node = node
	found, patch := k.blame(ctx, p)
	found = k.withoutSecrets(found)
	if ctx.Err() == nil {
		c.causes.put(causeKey{p, patch}, found, int64(len(patch.Text))+overhead)
	}
	return found
}

// patchWarnings lists the values in patches that Talos reads as something else than they seem to say.
func (m *maker) patchWarnings(in *Input) (all []Finding) {
	k := making{maker: m, in: in}
	for _, p := range in.Patches {
		for _, f := range k.read(p.Text).warnings {
			found := errorOf(f, nil)
			err := fleet.Errorf(fleet.Invalid, "%s: %s", p.Name, found).WithHint("%s", found.Hint).WithLocations(k.places(step{name: p.Name}, found)...)
			all = append(all, Finding{err, f.Message})
		}
	}
	return all
}
