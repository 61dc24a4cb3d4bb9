package takeover

import (
	"cmp"
	"reflect"
	"slices"
	"strings"

	"go.yaml.in/yaml/v4"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/machineconfig/diff"
	"github.com/talos-manager/talos-manager/internal/machineconfig/schema"
)

// Changes lists what another machine config of a node says otherwise than ours, both in the same form: what it runs, or what somebody made of
// ours. With the patches of these settings, ours says the same. What no patch may say has the reason in Kept: secrets, and what records
// decide. Errors are fleet.Invalid.
func Changes(ours, theirs []byte) (all []Setting, err error) { return changes(ours, theirs, false) }

// ChangesWhole are Changes for who takes a whole cluster over, with all that it keeps secret: patches may say that, too. What only records
// decide still has the reason in Kept.
func ChangesWhole(ours, theirs []byte) (all []Setting, err error) { return changes(ours, theirs, true) }

func changes(ours, theirs []byte, whole bool) (all []Setting, err error) {
	d, err := diff.Compare(ours, theirs, nil)
	if err != nil {
		return nil, err
	}
	a, err := read(ours)
	if err != nil {
		return nil, err
	}
	b, err := read(theirs)
	if err == nil {
		err = onceEach(b)
	}
	if err != nil {
		return nil, err
	}

	for _, doc := range d.Documents {
		for _, s := range changesOf(doc, a, b, whole) {
			i := slices.IndexFunc(all, func(o Setting) bool { return o.kind == s.kind && o.name == s.name && slices.Equal(o.path, s.path) })
			if i < 0 {
				all = append(all, s)
				continue
			}
			all[i].Text += "\n" + s.Text // two elements of one list
		}
	}
	return all, nil
}

// onceEach refuses what no node takes: two documents of one kind and name. Who adds one may not have seen that it is there.
func onceEach(docs []document) error {
	for i, d := range docs {
		if slices.ContainsFunc(docs[:i], func(o document) bool { return o.kind == d.kind && o.name == d.name }) {
			title := cmp.Or(strings.TrimSpace(d.kind+" "+d.name), "the document with machine: and cluster:")
			return fleet.Errorf(fleet.Invalid, "%s is there twice", title).WithHint("write both as one document")
		}
	}
	return nil
}

// changesOf are the settings in which a document differs.
func changesOf(d diff.Document, ours, theirs []document, whole bool) (all []Setting) {
	kind := strings.TrimPrefix(d.Kind, "v1alpha1")
	if d.Op == diff.Moved {
		return []Setting{{kind: kind, path: []string{"order"}, Text: textFor(d, d.Changes...), Kept: "no patch changes the order of documents"}}
	}
	a, b := rootOf(ours, kind, d.Name), rootOf(theirs, kind, d.Name)
	if d.Op != diff.Changed {
		s := Setting{Scope: scopeOf(kind, ""), kind: kind, name: d.Name, value: b, Text: textFor(d, d.Changes...)}
		s.Kept = s.decided(diff.Change{}, whole)
		return []Setting{s}
	}

	for _, c := range d.Changes {
		path := highestGone(wholePath(keysOf(c.Path)), b)
		s := Setting{Scope: scopeOf(kind, c.Path), kind: kind, name: d.Name, path: path, value: schema.Lookup(b, path...), Text: textFor(d, c)}
		s.exactly(schema.Lookup(a, path...))
		s.Kept = s.decided(c, whole)
		all = append(all, s)
	}
	return all
}

func rootOf(docs []document, kind, name string) *yaml.Node {
	for _, d := range docs {
		if d.kind == kind && d.name == name {
			return d.root
		}
	}
	return nil
}

// wholes are sections of any form that a patch sets as a whole (`merge:"replace"` in the library's types).
var wholes = []string{"auditPolicy", "configuration", "overrides", "pod"}

func wholePath(path []string) []string {
	if i := slices.IndexFunc(path, func(key string) bool { return slices.Contains(wholes, key) }); i >= 0 {
		return path[:i+1]
	}
	return path
}

// highestGone is a path up to the first section that is not there at all: to take away no more than what is in it would leave it behind.
func highestGone(path []string, theirs *yaml.Node) []string {
	for n := 1; n < len(path); n++ {
		if schema.Lookup(theirs, path[:n]...) == nil {
			return path[:n]
		}
	}
	return path
}

// exactly has the patches make a value what theirs is, also where a patch alone would add to it or be taken for silent.
func (s *Setting) exactly(ours *yaml.Node) {
	switch {
	case s.value == nil || ours == nil:
	case s.value.Kind == yaml.ScalarNode:
		s.replaces = s.value.Value == "" || s.value.Value == "0"
	case s.value.Kind == yaml.SequenceNode && len(ours.Content) > 0:
		if s.replaces = !s.continues(ours); !s.replaces {
			more := *s.value
			more.Content = more.Content[len(ours.Content):]
			s.value = &more
		}
	}
}

// continues says whether a list is ours with more behind it, and patches add to such a list.
func (s *Setting) continues(ours *yaml.Node) bool {
	const set = "podSubnets serviceSubnets domains advertise importRoutes neighbors ports ingress" // as a whole, as wholes
	n := len(ours.Content)
	return n < len(s.value.Content) && !slices.Contains(strings.Fields(set), s.path[len(s.path)-1]) &&
		slices.EqualFunc(ours.Content, s.value.Content[:n], func(a, b *yaml.Node) bool { return reflect.DeepEqual(plain(a), plain(b)) })
}

// decided says what decides a setting instead of a patch; "" if a patch may say it.
func (s *Setting) decided(c diff.Change, whole bool) string {
	path := strings.TrimPrefix(s.kind+"."+c.Path, ".")
	recorded := under(path, records) && !addsDomain(path, c)
	s.Recorded = recorded || sameImage(c)
	s.Accepts = strings.Contains(path, "acceptedCAs")
	s.Trust = s.Accepts || under(path, secrets)
	switch {
	case s.Trust && !whole:
		return "secrets and certificates stay out of patches"
	case recorded:
		return "no patch, but the record of the cluster or server decides this"
	case sameImage(c):
		return "the versions in the record of the cluster decide this"
	case whole:
		return ""
	}
	patches, err := PatchesAs("", []Setting{*s})
	if err != nil || slices.ContainsFunc(patches, func(p fleet.Patch) bool { return diff.MayContainSecrets([]byte(p.Text)) }) {
		return "it holds a secret: write a patch for it yourself"
	}
	return ""
}
