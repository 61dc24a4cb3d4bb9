package machineconfig

import (
	"cmp"
	"context"
	"errors"
	"regexp"
	"slices"
	"strings"

	"github.com/siderolabs/talos/pkg/machinery/config/configloader"
	"go.yaml.in/yaml/v4"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

// The patch and line behind a rejected config are found by trial. The search takes the first patch that introduces the problem,
// then the smallest part whose removal solves it.

// ErrNotDiagnosed means that a config is rejected and the caller cannot wait for the search for the cause.
var ErrNotDiagnosed = errors.New("the config is invalid, and the cause is not known yet")

// maxSearchBytes limits how much patch text a search may parse, about ten seconds of CPU time. Every attempt parses the whole
// patch. At the limit, the search reports the smallest part found so far.
const maxSearchBytes = 16 << 20

const genericHint = "check the patch against the reference for this Talos version"

// diagnoseStepError returns an error that explains why step i could not be applied.
func (r *rendering) diagnoseStepError(ctx context.Context, quick bool, i int, cause error) error {
	s := r.steps[i]
	if s.user == nil {
		return r.stepError(s, cause)
	}
	if _, explained := errors.AsType[*fleet.Error](cause); explained {
		return r.stepError(s, cause)
	}

	expanded, err := s.user.expand()
	if err != nil {
		return r.stepError(s, err)
	}
	if quick {
		return ErrNotDiagnosed
	}

	before, err := r.applyUpTo(i, nil)
	if err != nil {
		return r.stepError(s, cause)
	}
	node, path := r.findCulprit(ctx, s.user, expanded, cause.Error(), func(part *expandedPatch, _ bool) bool {
		d := &documents{list: slices.Clone(before.list), memo: before.memo}
		for j := range d.list {
			d.list[j].shared = &sharedDocument{document: d.list[j].Document} // forces a copy before the first write
		}
		return r.applyPatch(part, d) == nil
	})

	if ctx.Err() != nil {
		return ctx.Err()
	}
	reason := fleet.Verbatim(cleanMessage(cause.Error()))
	if errors.Is(cause, configloader.ErrLookupFailed) {
		reason = "there is nothing of this name to delete"
	}
	e := errorAtNode(node, path, "%s", reason)
	return r.stepError(s, e.WithHint("%s", r.withSearchLimitNote(cmp.Or(hintForError(cause.Error(), r.contract), fallbackHint(cause.Error())))))
}

// diagnoseProblems returns an error that explains why the finished config is invalid.
func (r *rendering) diagnoseProblems(ctx context.Context, quick bool, problems []problem) error {
	if quick {
		return ErrNotDiagnosed
	}
	limit := 4
	if r.in.NextKubernetes != "" { // an upgrade plan lists every blocker
		limit = len(problems)
	}
	var text []fleet.Message
	var locations []fleet.PatchLocation
	var hint fleet.Message
	for _, p := range problems[:min(limit, len(problems))] {
		err, _ := r.blameProblem(ctx, p)
		if ctx.Err() != nil {
			return ctx.Err()
		}
		text, locations = append(text, fleet.Messagef("%s", err)), append(locations, err.Locations...)
		hint = cmp.Or(hint, fleet.HintMessageOf(err))
	}
	if n := len(problems) - limit; n > 0 {
		text = append(text, fleet.Messagef("and %d more", n))
	}
	return r.stepError(step{}, fleet.Errorf(fleet.Invalid, "%s", fleet.JoinMessages(text, "; ")).
		WithHint("%s", r.withSearchLimitNote(hint)).WithLocations(locations...))
}

// withSearchLimitNote extends the hint if the search stopped at maxSearchBytes.
func (r *rendering) withSearchLimitNote(hint fleet.Message) fleet.Message {
	if r.searchedBytes <= r.searchLimit {
		return hint
	}
	return hint + "; the patch is too long to locate the line: save it in parts to find it"
}

// blameProblem returns an error with the patch, line and field that cause a problem, and a hint on how to fix it. The Patch is
// zero if no patch causes the problem.
func (r *rendering) blameProblem(ctx context.Context, p problem) (*fleet.Error, Patch) {
	text := p.text.String()
	for n := r.numPrePatchSteps; n <= r.userStepsEnd() && ctx.Err() == nil; n++ {
		problems, err := r.problemsUpTo(n, nil)
		if err != nil || !slices.Contains(problems, p) {
			continue
		}
		if n == r.numPrePatchSteps {
			break
		}
		s := r.steps[n-1]
		expanded, err := s.user.expand()
		if err != nil {
			break
		}
		node, path := r.findCulprit(ctx, s.user, expanded, text, func(part *expandedPatch, strict bool) bool {
			remaining, err := r.problemsUpTo(n, part)
			return err == nil && isSolved(p, problems, remaining, strict)
		})
		hint := cmp.Or(p.hint, r.hintForLine(text, s.user.Text, node.Line), r.schemaHint(s.user.Text, node.Line), fallbackHint(text))
		if strings.HasPrefix(text, path) || strings.HasPrefix(text, "."+path) {
			path = "" // the message already has the path
		}
		found := errorAtNode(node, path, "%s", explainProblem(p.text, r.contract))
		return fleet.Errorf(fleet.Invalid, "%s: %s", r.stepTitle(s.name), found).WithHint("%s", hint).
			WithLocations(r.errorLocations(s, found)...), s.user.Patch
	}

	return fleet.Errorf(fleet.Invalid, "machine config for Talos %s: %s", r.in.TalosVersion, p.text).
		WithHint("%s", cmp.Or(p.hint, hintForError(text, r.contract), fallbackHint(text))), Patch{}
}

// isSolved reports whether p is absent from remaining. If strict is set, remaining must not contain a new problem either.
func isSolved(p problem, before, remaining []problem, strict bool) bool {
	isNew := func(l problem) bool { return !slices.Contains(before, l) }
	return !slices.Contains(remaining, p) && (!strict || !slices.ContainsFunc(remaining, isNew))
}

// userStepsEnd returns the index after the user's last patch in r.steps.
func (r *rendering) userStepsEnd() int {
	n := len(r.steps)
	for n > r.numPrePatchSteps && r.steps[n-1].user == nil {
		n--
	}
	return n
}

// applyUpTo applies the first n steps, then the built-in steps that follow the user's patches. A non-nil replacement is applied
// in place of the last of the n steps.
func (r *rendering) applyUpTo(n int, replacement *expandedPatch) (*documents, error) {
	d := r.baseDocuments()
	for i, s := range r.steps[:n] {
		apply := s.apply
		if replacement != nil && i == n-1 {
			apply = func(d *documents) error { return r.applyPatch(replacement, d) }
		}
		if err := apply(d); err != nil {
			return nil, err
		}
	}
	for _, s := range r.steps[r.userStepsEnd():] {
		if err := s.apply(d); err != nil {
			return nil, err
		}
	}
	return d, nil
}

// problemsUpTo returns the problems of the config that applyUpTo builds.
func (r *rendering) problemsUpTo(n int, replacement *expandedPatch) ([]problem, error) {
	d, err := r.applyUpTo(n, replacement)
	if err != nil {
		return nil, err
	}
	c, err := d.toProvider()
	if err != nil {
		return nil, err
	}
	return r.problems(c), nil
}

// stepError wraps cause for the caller of Render. It adds the server name and removes the cluster's secrets.
func (r *rendering) stepError(s step, cause error) error {
	text := fleet.Messagef("server %s: ", r.in.Server)
	if s.name != "" {
		text += r.stepTitle(s.name) + ": "
	}
	return r.redactError(fleet.Errorf(fleet.Invalid, "%s%s", text, cause).WithHintOf(cause).WithLocations(r.errorLocations(s, cause)...))
}

// stepTitle returns the name of a step for an error.
func (r *rendering) stepTitle(name string) fleet.Message {
	from := r.in.PatchSources[name]
	if title := fleet.Messagef("%s, patch %q", from.Layer, from.Patch); title.String() == name {
		return title
	}
	return fleet.Verbatim(name)
}

// errorLocations locates cause in the step's patch. An error without a line refers to the whole patch.
func (r *rendering) errorLocations(s step, cause error) []fleet.PatchLocation {
	locations := slices.Clone(fleet.LocationsOf(cause))
	from, known := r.in.PatchSources[s.name]
	if !known {
		return locations
	}
	if len(locations) == 0 {
		locations = []fleet.PatchLocation{{Reason: cause.Error()}}
	}
	for i, p := range locations {
		locations[i] = p.InPatch(from.Layer, from.Patch)
	}
	return locations
}

// blameKey identifies a cached search result. One patch usually causes the same problem on many servers.
type blameKey struct{ text, problem string }

type patchLocation struct {
	line, column int
	path         string // tells a list item from its first key, which has the same position
}

// findCulprit returns the smallest part of a patch whose removal makes it pass, and the path of that part. Each attempt parses
// the whole patch, so long lists are bisected. If ctx ends or the search reaches its limit, the result is a larger part.
func (r *rendering) findCulprit(ctx context.Context, u *userPatch, expanded *expandedPatch, problem string, passes func(part *expandedPatch, strict bool) bool) (*yaml.Node, string) {
	docs, err := (&template{docs: expanded.nodes}).substitute(nil)
	if err != nil || len(docs) == 0 {
		return &yaml.Node{Line: 1, Column: 1}, ""
	}
	try := func(docs []*yaml.Node, strict bool) bool {
		if r.searchedBytes += len(u.Text); r.searchedBytes > r.searchLimit || ctx.Err() != nil {
			return false
		}
		part, err := loadPatchNodes(slices.DeleteFunc(slices.Clone(docs), func(d *yaml.Node) bool { return len(d.Content) == 0 }))
		return err == nil && passes(part, strict)
	}
	passesStrict := func(docs []*yaml.Node) bool { return try(docs, true) }
	passesLoose := func(docs []*yaml.Node) bool { return try(docs, false) }
	key := blameKey{u.Text, problem}
	if known, ok := r.culprits.get(key); ok {
		if node, path := retryKnownCulprit(docs, known, passesLoose); node != nil {
			return node, path
		}
	}

	i := findCulpritIndex(len(docs), func(from, to int) bool { return passesStrict(slices.Delete(slices.Clone(docs), from, to)) })
	suspects := docs
	if i >= 0 {
		suspects = docs[i : i+1]
	}

	for _, d := range suspects {
		node, path := findCulpritUnder(d, "", func(n *yaml.Node, rest []*yaml.Node) bool { return passesWithChildren(docs, n, rest, passesStrict) })
		if node == d {
			continue
		}
		if inner, p := findMentionedField([]*yaml.Node{d}, problem); strings.HasPrefix(p, path+".") && mentionsPath(problem, p) {
			return inner, p // several fields of the part conflict, and Talos names this one
		}
		// Removing a field that is required, or that another field depends on, causes a new problem. Such a field counts only if
		// the problem names it.
		value := findValueOf(d, node)
		inner, p := findCulpritUnder(value, path, func(n *yaml.Node, rest []*yaml.Node) bool { return passesWithChildren(docs, n, rest, passesLoose) })
		if inner != value && containsWord(problem, inner.Value) {
			node, path = inner, p
		}
		if r.searchedBytes <= r.searchLimit && ctx.Err() == nil {
			r.culprits.put(key, patchLocation{node.Line, node.Column, path}, int64(len(u.Text))+entryOverhead)
		}
		return node, path
	}

	return findMentionedField(suspects, problem) // removing any part causes another problem
}

func containsWord(text, word string) bool {
	found, _ := regexp.MatchString(`\b`+regexp.QuoteMeta(word)+`\b`, text)
	return found && word != ""
}

// findValueOf searches n for key and returns its value. If key is a list item, it returns the item.
func findValueOf(n, key *yaml.Node) *yaml.Node {
	for i, child := range n.Content {
		if child == key {
			return n.Content[i+nodesPerEntry(n)-1]
		}
		if found := findValueOf(child, key); found != nil {
			return found
		}
	}
	return nil
}

// passesWithChildren temporarily replaces the children of n and reports whether docs then pass.
func passesWithChildren(docs []*yaml.Node, n *yaml.Node, children []*yaml.Node, passes func([]*yaml.Node) bool) bool {
	whole := n.Content
	n.Content = children
	defer func() { n.Content = whole }()
	return passes(docs)
}

// retryKnownCulprit tests the part that caused the problem on another server. It returns nil if that part is not the cause here.
func retryKnownCulprit(docs []*yaml.Node, known patchLocation, passes func([]*yaml.Node) bool) (*yaml.Node, string) {
	var search func(n *yaml.Node, path string) (*yaml.Node, string)
	search = func(n *yaml.Node, path string) (*yaml.Node, string) {
		step := nodesPerEntry(n)
		for i := 0; i+step <= len(n.Content); i += step {
			key, p := n.Content[i], childPath(n, path, i)
			if key.Line == known.line && key.Column == known.column && p == known.path {
				if passesWithChildren(docs, n, slices.Delete(slices.Clone(n.Content), i, i+step), passes) {
					return key, p
				}
			}
			if found, deeper := search(n.Content[i+step-1], p); found != nil {
				return found, deeper
			}
		}
		return nil, ""
	}
	for _, d := range docs {
		if found, path := search(d, ""); found != nil {
			return found, path
		}
	}
	return nil, ""
}

// nodesPerEntry returns 2 for a mapping (key and value) and 1 otherwise.
func nodesPerEntry(n *yaml.Node) int {
	if n.Kind == yaml.MappingNode {
		return 2
	}
	return 1
}

// childPath returns the path of the entry that starts at n.Content[i].
func childPath(n *yaml.Node, path string, i int) string {
	if n.Kind == yaml.MappingNode {
		return keyPath(path, n.Content[i].Value)
	}
	return elementPath(path, i)
}

// findCulpritUnder descends from n to the smallest entry whose removal makes the patch pass. passes reports whether the patch is
// valid when a node has only the given children.
func findCulpritUnder(n *yaml.Node, path string, passes func(n *yaml.Node, rest []*yaml.Node) bool) (*yaml.Node, string) {
	step := nodesPerEntry(n)
	without := func(keep ...string) int {
		return findCulpritIndex(len(n.Content)/step, func(from, to int) bool {
			var rest []*yaml.Node
			for i := 0; i < len(n.Content); i += step {
				if i < from*step || i >= to*step || n.Kind == yaml.MappingNode && slices.Contains(keep, n.Content[i].Value) {
					rest = append(rest, n.Content[i:i+step]...)
				}
			}
			return len(rest) < len(n.Content) && passes(n, rest)
		})
	}

	i := -1
	switch { // without its name, a document or item is a different one and may pass by accident
	case path == "":
		i = without("apiVersion", "kind", "name")
	case strings.HasSuffix(path, "]"):
		i = without("name", "interface", "deviceSelector", "vlanId")
	}
	if i < 0 && path != "" {
		i = without()
	}
	if i < 0 {
		return n, path
	}
	i *= step
	key, value, p := n.Content[i], n.Content[i+step-1], childPath(n, path, i)
	if found, deeper := findCulpritUnder(value, p, passes); found != value {
		return found, deeper
	}
	return key, p
}

// findCulpritIndex returns the index of a part whose removal alone makes the patch pass, or -1. Short lists are tried one part
// at a time, because removing several parts may drop a required field.
func findCulpritIndex(parts int, passesWithout func(from, to int) bool) int {
	if parts > 32 {
		return bisect(0, parts, passesWithout)
	}
	for i := range parts {
		if passesWithout(i, i+1) {
			return i
		}
	}
	return -1
}

func bisect(from, to int, passesWithout func(from, to int) bool) int {
	if to-from == 1 {
		return from
	}
	middle := (from + to) / 2
	for _, half := range [][2]int{{from, middle}, {middle, to}} {
		if passesWithout(half[0], half[1]) {
			return bisect(half[0], half[1], passesWithout)
		}
	}
	return -1
}
