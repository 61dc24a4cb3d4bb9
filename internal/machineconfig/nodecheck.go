package machineconfig

import (
	"context"
	"crypto/sha256"
	"encoding/json"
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
func (n *Node) check(c config.Provider, in *Input) (outcome checkOutcome) {
	outcome.add(n.checkSubnets(c))
	if has, _ := readIngress(c); has.Hash == "" || has.Hash != in.Ingress.Hash { // no patch closes what the cluster's firewall opens
		outcome.add(n.checkFirewall(c))
	}
	outcome.warnings = append(outcome.warnings, ruleDocumentWarnings(c, in)...)
	outcome.warnings = append(outcome.warnings, n.uplinkWarnings(c, in)...)
	outcome.add(n.checkVolumes(c, in))
	outcome.warnings = append(outcome.warnings, n.workerWarnings(c, in.TalosVersion)...)
	outcome.warnings = append(outcome.warnings, kubeFileWarnings(c, in.TalosVersion)...)
	outcome.warnings = append(outcome.warnings, kubeArgumentWarnings(c, in.TalosVersion)...)
	return outcome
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
func (c *Cache) CheckForNode(ctx context.Context, in Input, node Node) (result CheckResult, err error) {
	var outcome checkOutcome
	if result.YAML, outcome, err = c.renderAndCheck(ctx, in, node, false); err != nil {
		return result, err
	}
	for _, p := range outcome.refusals {
		result.Refusals = append(result.Refusals, Finding{c.locateProblem(ctx, &in, &node, p), p.text.String()})
	}
	for _, p := range outcome.warnings {
		result.Warnings = append(result.Warnings, Finding{c.locateProblem(ctx, &in, &node, p), p.text.String()})
	}
	result.Warnings = append(result.Warnings, c.renderer.patchWarnings(&in)...)
	return result, ctx.Err()
}

// CheckForNodeQuick is like CheckForNode for callers that hold a lock. It omits warnings and the locations of refusals, and
// returns the same errors as RenderQuick.
func (c *Cache) CheckForNodeQuick(in Input, node Node) (result CheckResult, err error) {
	var outcome checkOutcome
	result.YAML, outcome, err = c.renderAndCheck(context.Background(), in, node, true)
	for _, p := range outcome.refusals {
		result.Refusals = append(result.Refusals, Finding{fleet.Errorf(fleet.Invalid, "%s", p.text), p.text.String()})
	}
	return result, err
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
	if outcome, ok := c.checkResults.get(key); ok {
		return r.text, outcome, nil
	}

	if r.config == nil { // the text came from the cache
		if r.config, err = c.renderer.buildProvider(&in); err != nil {
			return nil, checkOutcome{}, err
		}
	}
	outcome := node.check(r.config, &in)
	c.checkResults.put(key, outcome, entryOverhead*int64(1+len(outcome.all())))
	return r.text, outcome, nil
}

// buildProvider rebuilds the config object of an input that is known to render.
func (rd *renderer) buildProvider(in *Input) (config.Provider, error) {
	r, err := rd.newRendering(in, sha256.Sum256(in.Secrets))
	if err != nil {
		return nil, err
	}
	d, err := r.applyUpTo(r.userStepsEnd(), nil)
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

// locateProblem returns an error with the patch, line and field that cause a problem. The search renders the config many times, so its
// result is cached for all servers with the same problem and patch.
func (c *Cache) locateProblem(ctx context.Context, in *Input, node *Node, p problem) error {
	for _, patch := range append(slices.Clone(in.Patches), Patch{}) {
		if err, ok := c.causes.get(causeKey{p, patch}); ok {
			return err
		}
	}

	r, err := c.renderer.newRendering(in, sha256.Sum256(in.Secrets))
	if err != nil {
		return err
	}
	r.node = node
	found, patch := r.blameProblem(ctx, p)
	found = r.redactError(found)
	if ctx.Err() == nil {
		c.causes.put(causeKey{p, patch}, found, int64(len(patch.Text))+entryOverhead)
	}
	return found
}

// patchWarnings reports patch values that Talos interprets differently than they appear.
func (rd *renderer) patchWarnings(in *Input) (all []Finding) {
	r := rendering{renderer: rd, in: in}
	for _, p := range in.Patches {
		for _, f := range r.loadPatch(p).warnings {
			found := findingToError(f, nil)
			err := fleet.Errorf(fleet.Invalid, "%s: %s", r.stepTitle(p.Name), found).WithHintOf(found).
				WithLocations(r.errorLocations(step{name: p.Name}, found)...)
			all = append(all, Finding{err, f.Message})
		}
	}
	return all
}
