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

// Render rejects configs that work on no node. This file checks a rendered config against the server that will run it, and for
// settings that Talos accepts but ignores.

// Node describes the server that will run a config. Any field may be empty, because a linted patch has no server.
type Node struct {
	Joined    bool            `json:"Runs"` // the node has joined its cluster
	Provider  fleet.Provider  `json:"Provider"`
	Address   string          `json:"Address"` // the address that the manager connects to
	IPv4      string          `json:"IPv4"`    // public addresses
	IPv6      string          `json:"IPv6"`
	PrivateIP string          `json:"PrivateIP"` // from the assignment; configured only if a patch sets it
	Disks     []fleet.Disk    `json:"Disks"`
	Observed  *fleet.Observed `json:"Observed"` // nil until the running node has been queried
}

func NodeFromServer(s *fleet.Server) Node {
	return Node{
		Joined: s.IsNode(), Provider: s.Provider, Address: s.Address(), IPv4: s.IPv4, IPv6: s.IPv6, PrivateIP: s.Assignment.PrivateIP,
		Disks: s.CurrentFacts().Disks, Observed: s.Observed,
	}
}

// checkOutcome holds the problems of a valid config on one node.
type checkOutcome struct {
	refusals []problem // the node would certainly stop working, or never start
	warnings []problem // part of the config has no effect or may do harm
}

// check runs all node-specific checks on a valid config.
func (n *Node) check(c config.Provider, in *Input) (j checkOutcome) {
	j.add(n.checkSubnets(c))
	j.add(n.checkFirewall(c))
	j.warnings = append(j.warnings, n.uplinkWarnings(c, in)...)
	j.add(n.checkVolumes(c, in))
	j.warnings = append(j.warnings, n.workerWarnings(c, in.TalosVersion)...)
	j.warnings = append(j.warnings, kubeFileWarnings(c, in.TalosVersion)...)
	j.warnings = append(j.warnings, kubeArgumentWarnings(c, in.TalosVersion)...)
	return j
}

func (o *checkOutcome) add(other checkOutcome) {
	o.refusals, o.warnings = append(o.refusals, other.refusals...), append(o.warnings, other.warnings...)
}

func (o checkOutcome) all() []problem { return slices.Concat(o.refusals, o.warnings) }

// CheckResult is a machine config with its problems on one server.
type CheckResult struct {
	YAML     []byte    // the output of Render
	Refusals []Finding // the node would stop working, or never start
	Warnings []Finding // part of the config has no effect or may do harm
}

// Finding is one problem of a config. Its error names the patch, line and field, and has the suggested fix as its hint.
type Finding struct {
	error
	Problem string // the message without its location, so equal problems compare equal
}

// Unwrap returns the error that carries the hint and location.
func (f Finding) Unwrap() error { return f.error }

// CheckForNode renders a config and checks it against a node. It returns the same errors as RenderContext.
func (c *Cache) CheckForNode(ctx context.Context, in Input, node Node) (v CheckResult, err error) {
	var j checkOutcome
	if v.YAML, j, err = c.renderAndCheck(ctx, in, node, false); err != nil {
		return v, err
	}
	for _, p := range j.refusals {
		v.Refusals = append(v.Refusals, Finding{c.locate(ctx, &in, &node, p), p.text})
	}
	for _, p := range j.warnings {
		v.Warnings = append(v.Warnings, Finding{c.locate(ctx, &in, &node, p), p.text})
	}
	v.Warnings = append(v.Warnings, c.renderer.patchWarnings(&in)...)
	return v, ctx.Err()
}

// CheckForNodeQuick is like CheckForNode for callers that hold a lock. It omits warnings and the locations of refusals, and
// returns the same errors as RenderQuick.
func (c *Cache) CheckForNodeQuick(in Input, node Node) (v CheckResult, err error) {
	var j checkOutcome
	v.YAML, j, err = c.renderAndCheck(context.Background(), in, node, true)
	for _, p := range j.refusals {
		v.Refusals = append(v.Refusals, Finding{errors.New(p.text), p.text})
	}
	return v, err
}

// checkKey holds all inputs of Node.check.
type checkKey struct{ input, node Key }

func (c *Cache) renderAndCheck(ctx context.Context, in Input, node Node, quick bool) ([]byte, checkOutcome, error) {
	r, err := c.render(ctx, in, quick)
	if err != nil {
		return nil, checkOutcome{}, err
	}
	facts, err := json.Marshal(node)
	if err != nil {
		return nil, checkOutcome{}, err
	}
	key := checkKey{r.key, sha256.Sum256(facts)}
	if j, ok := c.checkResults.get(key); ok {
		return r.text, j, nil
	}

	if r.config == nil { // the text came from the cache
		if r.config, err = c.renderer.assemble(&in); err != nil {
			return nil, checkOutcome{}, err
		}
	}
	j := node.check(r.config, &in)
	c.checkResults.put(key, j, entryOverhead*int64(1+len(j.all())))
	return r.text, j, nil
}

// assemble rebuilds the config object of an input that is known to render.
func (m *renderer) assemble(in *Input) (config.Provider, error) {
	k, err := m.newRendering(in, sha256.Sum256(in.Secrets))
	if err != nil {
		return nil, err
	}
	d, err := k.applyUpTo(k.userStepsEnd(), nil)
	if err != nil {
		return nil, err
	}
	return d.toProvider()
}

// causeKey is a problem and the patch that causes it. The patch is zero if no patch does.
type causeKey struct {
	problem problem
	patch   Patch
}

// locate returns an error with the patch, line and field that cause a problem. The search renders the config many times, so its
// result is cached for all servers with the same problem and patch.
func (c *Cache) locate(ctx context.Context, in *Input, node *Node, p problem) error {
	for _, patch := range append(slices.Clone(in.Patches), Patch{}) {
		if err, ok := c.causes.get(causeKey{p, patch}); ok {
			return err
		}
	}

	k, err := c.renderer.newRendering(in, sha256.Sum256(in.Secrets))
	if err != nil {
		return err
	}
	k.node = node
	found, patch := k.blame(ctx, p)
	found = k.redactError(found)
	if ctx.Err() == nil {
		c.causes.put(causeKey{p, patch}, found, int64(len(patch.Text))+entryOverhead)
	}
	return found
}

// patchWarnings reports patch values that Talos interprets differently than they appear.
func (m *renderer) patchWarnings(in *Input) (all []Finding) {
	k := rendering{renderer: m, in: in}
	for _, p := range in.Patches {
		for _, f := range k.loadPatch(p.Text).warnings {
			found := findingToError(f, nil)
			err := fleet.Errorf(fleet.Invalid, "%s: %s", p.Name, found).WithHint("%s", found.Hint).WithLocations(k.errorPlaces(step{name: p.Name}, found)...)
			all = append(all, Finding{err, f.Message})
		}
	}
	return all
}
