package machineconfig

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/siderolabs/talos/pkg/machinery/config/configloader"
	"go.yaml.in/yaml/v4"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

// When a config is refused, the patch and the line behind it are found by trying: the first patch with which the
// problem appears, and in it the smallest part without which it does not.

// ErrUnexplained says that a config is refused, and that finding out why takes longer than its caller may wait.
var ErrUnexplained = errors.New("the config is refused, and nobody has looked for the reason yet")

// effort is how many letters a search may read: ten seconds of a processor, since every try reads the whole patch. Then it names
// the smallest part that it has come to.
const effort = 16 << 20

const noAdvice = "compare the patch with the reference of this Talos version"

// refused explains why a step could not be applied.
func (k *making) refused(ctx context.Context, inHurry bool, i int, cause error) error {
	s := k.steps[i]
	if s.user == nil {
		return k.error(s, cause)
	}
	if _, explained := errors.AsType[*fleet.Error](cause); explained {
		return k.error(s, cause)
	}

	f, err := s.user.filled()
	if err != nil {
		return k.error(s, err)
	}
	if inHurry {
		return ErrUnexplained
	}

	before, err := k.applyUpTo(i, nil)
	if err != nil {
		return k.error(s, cause)
	}
	node, path := k.narrow(ctx, s.user, f, cause.Error(), func(part *filled, _ bool) bool {
		d := &documents{list: slices.Clone(before.list), memory: before.memory}
		for j := range d.list {
			d.list[j].shared = &encoded{document: d.list[j].Document} // so that it is copied before it is changed
		}
		return k.apply(part, d) == nil
	})

	if ctx.Err() != nil {
		return ctx.Err()
	}
	why := tidy(cause.Error())
	if errors.Is(cause, configloader.ErrLookupFailed) {
		why = "there is nothing of this name to delete"
	}
	e := at(node, path, "%s", why)
	return k.error(s, e.WithHint("%s", k.orHalf(cmp.Or(adviceFor(cause.Error(), k.contract), lastAdvice(cause.Error())))))
}

// invalid explains why a finished config is refused.
func (k *making) invalid(ctx context.Context, inHurry bool, problems []problem) error {
	if inHurry {
		return ErrUnexplained
	}
	most := 4
	if k.in.NextKubernetes != "" { // the plan of an upgrade names everything that stands in its way
		most = len(problems)
	}
	var text []string
	var places []fleet.PatchLocation
	hint := ""
	for _, p := range problems[:min(most, len(problems))] {
		err, _ := k.blame(ctx, p)
		if ctx.Err() != nil {
			return ctx.Err()
		}
		text, places, hint = append(text, err.Error()), append(places, err.Locations...), cmp.Or(hint, err.Hint)
	}
	if n := len(problems) - most; n > 0 {
		text = append(text, fmt.Sprintf("and %d more", n))
	}
	return k.error(step{}, fleet.Errorf(fleet.Invalid, "%s", strings.Join(text, "; ")).WithHint("%s", k.orHalf(hint)).WithLocations(places...))
}

// orHalf adds what to do when a search was given up.
func (k *making) orHalf(hint string) string {
	if k.spent <= k.effort {
		return hint
	}
	return hint + "; the patch is so long that the search for the line was given up: save it in parts to find it"
}

// blame names the patch, line and field behind a problem; the hint says what to write instead. The patch is zero if none is to blame.
func (k *making) blame(ctx context.Context, p problem) (*fleet.Error, Patch) {
	for n := k.own; n <= k.users() && ctx.Err() == nil; n++ {
		problems, err := k.problemsUpTo(n, nil)
		if err != nil || !slices.Contains(problems, p) {
			continue
		}
		if n == k.own {
			break
		}
		s := k.steps[n-1]
		f, err := s.user.filled()
		if err != nil {
			break
		}
		node, path := k.narrow(ctx, s.user, f, p.text, func(part *filled, strict bool) bool {
			left, err := k.problemsUpTo(n, part)
			return err == nil && solved(p, problems, left, strict)
		})
		advice := cmp.Or(p.instead, k.adviceAt(p.text, s.user.Text, node.Line), k.lintAdvice(s.user.Text, node.Line), lastAdvice(p.text))
		if strings.HasPrefix(p.text, path) || strings.HasPrefix(p.text, "."+path) {
			path = "" // it is said already
		}
		found := at(node, path, "%s", p.text)
		return fleet.Errorf(fleet.Invalid, "%s: %s", s.name, found).WithHint("%s", advice).WithLocations(k.places(s, found)...), s.user.Patch
	}

	return fleet.Errorf(fleet.Invalid, "machine config for Talos %s: %s", k.in.TalosVersion, p.text).
		WithHint("%s", cmp.Or(p.instead, adviceFor(p.text, k.contract), lastAdvice(p.text))), Patch{}
}

// solved reports whether a problem is not in left. If strict, no new one may have taken its place.
func solved(p problem, before, left []problem, strict bool) bool {
	isNew := func(l problem) bool { return !slices.Contains(before, l) }
	return !slices.Contains(left, p) && (!strict || !slices.ContainsFunc(left, isNew))
}

// users is the number of steps up to the user's last patch.
func (k *making) users() int {
	n := len(k.steps)
	for n > k.own && k.steps[n-1].user == nil {
		n--
	}
	return n
}

// applyUpTo makes the config with the first n steps, the last of them replaced by part where there is one, and what makes
// way for them.
func (k *making) applyUpTo(n int, part *filled) (*documents, error) {
	d := k.start()
	for i, s := range k.steps[:n] {
		apply := s.apply
		if part != nil && i == n-1 {
			apply = func(d *documents) error { return k.apply(part, d) }
		}
		if err := apply(d); err != nil {
			return nil, err
		}
	}
	for _, s := range k.steps[k.users():] {
		if err := s.apply(d); err != nil {
			return nil, err
		}
	}
	return d, nil
}

// problemsUpTo lists the problems of the config that applyUpTo makes.
func (k *making) problemsUpTo(n int, part *filled) ([]problem, error) {
	d, err := k.applyUpTo(n, part)
	if err != nil {
		return nil, err
	}
	c, err := d.container()
	if err != nil {
		return nil, err
	}
	return k.problems(c), nil
}

// error is what Render gives: it names the server, and holds no secret of the cluster.
func (k *making) error(s step, cause error) error {
	text := "server " + k.in.Server + ": "
	if s.name != "" {
		text += s.name + ": "
	}
	return k.withoutSecrets(fleet.Errorf(fleet.Invalid, "%s%s", text, cause.Error()).WithHint("%s", fleet.AdviceOf(cause)).WithLocations(k.places(s, cause)...))
}

// places are those of an error about the step's patch; all of the patch if it names no line.
func (k *making) places(s step, cause error) []fleet.PatchLocation {
	places := slices.Clone(fleet.LocationsOf(cause))
	from, known := k.in.From[s.name]
	if !known {
		return places
	}
	if len(places) == 0 {
		places = []fleet.PatchLocation{{Reason: cause.Error()}}
	}
	for i, p := range places {
		places[i] = p.InPatch(from.Layer, from.Patch)
	}
	return places
}

// blameKey is a patch and what is wrong with it; spot is where. Mostly one patch is to blame for many servers.
type blameKey struct{ text, problem string }

type spot struct {
	line, column int
	path         string // an item of a list begins where its first key does
}

// narrow finds the smallest part of a patch without which it is fine. Each try reads the whole patch, so many parts are
// halved, not tried one by one. When ctx ends, or too much was read, no more is tried: the part is larger then.
func (k *making) narrow(ctx context.Context, u *userPatch, f *filled, problem string, fine func(part *filled, strict bool) bool) (*yaml.Node, string) {
	docs, err := (&template{docs: f.nodes}).fill(nil)
	if err != nil || len(docs) == 0 {
		return &yaml.Node{Line: 1, Column: 1}, ""
	}
	try := func(docs []*yaml.Node, strict bool) bool {
		if k.spent += len(u.Text); k.spent > k.effort || ctx.Err() != nil {
			return false
		}
		part, err := loadNodes(slices.DeleteFunc(slices.Clone(docs), func(d *yaml.Node) bool { return len(d.Content) == 0 }))
		return err == nil && fine(part, strict)
	}
	left := func(docs []*yaml.Node) bool { return try(docs, true) }
	gone := func(docs []*yaml.Node) bool { return try(docs, false) }
	key := blameKey{u.Text, problem}
	if known, ok := k.blamed.get(key); ok {
		if node, path := again(docs, known, gone); node != nil {
			return node, path
		}
	}

	i := guilty(len(docs), func(from, to int) bool { return left(slices.Delete(slices.Clone(docs), from, to)) })
	suspects := docs
	if i >= 0 {
		suspects = docs[i : i+1]
	}

	for _, d := range suspects {
		node, path := below(d, "", func(n *yaml.Node, rest []*yaml.Node) bool { return withOnly(docs, n, rest, left) })
		if node == d {
			continue
		}
		if inner, p := mentioned([]*yaml.Node{d}, problem); strings.HasPrefix(p, path+".") && namesPath(problem, p) {
			return inner, p // several fields of the part collide, and Talos names this one
		}
		// Leaving out a field that is required, or that another one depends on, makes a new problem. Such a field counts if the problem names it.
		value := contentOf(d, node)
		inner, p := below(value, path, func(n *yaml.Node, rest []*yaml.Node) bool { return withOnly(docs, n, rest, gone) })
		if inner != value && hasWord(problem, inner.Value) {
			node, path = inner, p
		}
		if k.spent <= k.effort && ctx.Err() == nil {
			k.blamed.put(key, spot{node.Line, node.Column, path}, int64(len(u.Text))+overhead)
		}
		return node, path
	}

	return mentioned(suspects, problem) // without any part of it something else is wrong
}

func hasWord(text, word string) bool {
	found, _ := regexp.MatchString(`\b`+regexp.QuoteMeta(word)+`\b`, text)
	return found && word != ""
}

// contentOf returns the value of a key below n, or the item of a list itself.
func contentOf(n, key *yaml.Node) *yaml.Node {
	for i, child := range n.Content {
		if child == key {
			return n.Content[i+stepOf(n)-1]
		}
		if found := contentOf(child, key); found != nil {
			return found
		}
	}
	return nil
}

// withOnly says whether a patch is fine with no more than the rest below a node.
func withOnly(docs []*yaml.Node, n *yaml.Node, rest []*yaml.Node, fine func([]*yaml.Node) bool) bool {
	whole := n.Content
	n.Content = rest
	defer func() { n.Content = whole }()
	return fine(docs)
}

// again tries the part that was to blame for another server; nil if it is not for this one.
func again(docs []*yaml.Node, known spot, fine func([]*yaml.Node) bool) (*yaml.Node, string) {
	var look func(n *yaml.Node, path string) (*yaml.Node, string)
	look = func(n *yaml.Node, path string) (*yaml.Node, string) {
		step := stepOf(n)
		for i := 0; i+step <= len(n.Content); i += step {
			key, p := n.Content[i], partPath(n, path, i)
			if key.Line == known.line && key.Column == known.column && p == known.path {
				if withOnly(docs, n, slices.Delete(slices.Clone(n.Content), i, i+step), fine) {
					return key, p
				}
			}
			if found, deeper := look(n.Content[i+step-1], p); found != nil {
				return found, deeper
			}
		}
		return nil, ""
	}
	for _, d := range docs {
		if found, path := look(d, ""); found != nil {
			return found, path
		}
	}
	return nil, ""
}

// stepOf is how many nodes a part below a node has: a key and its value, or an item.
func stepOf(n *yaml.Node) int {
	if n.Kind == yaml.MappingNode {
		return 2
	}
	return 1
}

// partPath is the path of the part that begins at the i-th node below n.
func partPath(n *yaml.Node, path string, i int) string {
	if n.Kind == yaml.MappingNode {
		return keyPath(path, n.Content[i].Value)
	}
	return elementPath(path, i)
}

// below looks for the part below a node. fine says whether the patch is, with no more than the rest below a node.
func below(n *yaml.Node, path string, fine func(n *yaml.Node, rest []*yaml.Node) bool) (*yaml.Node, string) {
	step := stepOf(n)
	without := func(keep ...string) int {
		return guilty(len(n.Content)/step, func(from, to int) bool {
			var rest []*yaml.Node
			for i := 0; i < len(n.Content); i += step {
				if i < from*step || i >= to*step || n.Kind == yaml.MappingNode && slices.Contains(keep, n.Content[i].Value) {
					rest = append(rest, n.Content[i:i+step]...)
				}
			}
			return len(rest) < len(n.Content) && fine(n, rest)
		})
	}

	i := -1
	switch { // without its name a document or an element is another one, which may be fine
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
	key, value, p := n.Content[i], n.Content[i+step-1], partPath(n, path, i)
	if found, deeper := below(value, p, fine); found != value {
		return found, deeper
	}
	return key, p
}

// guilty finds a part of so many without which alone all is fine, -1 if there is none. without says whether all is fine
// without some of them. A few parts are tried one by one: without several at once a small thing may lack what it needs.
func guilty(parts int, without func(from, to int) bool) int {
	if parts > 32 {
		return halve(0, parts, without)
	}
	for i := range parts {
		if without(i, i+1) {
			return i
		}
	}
	return -1
}

func halve(from, to int, without func(from, to int) bool) int {
	if to-from == 1 {
		return from
	}
	middle := (from + to) / 2
	for _, half := range [][2]int{{from, middle}, {middle, to}} {
		if without(half[0], half[1]) {
			return halve(half[0], half[1], without)
		}
	}
	return -1
}
