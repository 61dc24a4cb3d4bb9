package extract

import (
	"cmp"
	"reflect"
	"slices"
	"strings"

	"go.yaml.in/yaml/v4"

	"github.com/talos-manager/talos-manager/internal/base/yamlnode"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/machineconfig/diff"
)

// DiffSettings returns the settings in which theirs differs from ours. Both are machine configs of one node in the same form; theirs
// is the running config, or an edited copy of ours. Applying the settings as patches makes ours equal to theirs. Settings that
// no patch may contain (secrets, and values that records decide) have a SkipReason. Errors are of kind fleet.Invalid.
func DiffSettings(ours, theirs []byte) (all []Setting, err error) {
	return collectSettings(ours, theirs, false)
}

// DiffSettingsWithSecrets is like DiffSettings, but allows secrets in patches, for taking over a whole cluster. Values that
// records decide still have a SkipReason.
func DiffSettingsWithSecrets(ours, theirs []byte) (all []Setting, err error) {
	return collectSettings(ours, theirs, true)
}

func collectSettings(ours, theirs []byte, allowSecrets bool) (all []Setting, err error) {
	d, err := diff.Compare(ours, theirs, nil)
	if err != nil {
		return nil, err
	}
	a, err := splitConfig(ours)
	if err != nil {
		return nil, err
	}
	b, err := splitConfig(theirs)
	if err == nil {
		err = checkNoDuplicates(b)
	}
	if err != nil {
		return nil, err
	}

	changed, all := splitFirewall(d.Documents, a, b)
	for _, doc := range changed {
		for _, s := range documentSettings(doc, a, b, allowSecrets) {
			if s.name == "EPHEMERAL" && ephemeralDisk(b) != ephemeralDisk(a) { // no other server has that disk
				s.Scope = fleet.ScopeServer
			}
			i := slices.IndexFunc(all, func(o Setting) bool { return o.kind == s.kind && o.name == s.name && slices.Equal(o.path, s.path) })
			if i < 0 {
				all = append(all, s)
				continue
			}
			all[i].Text += "\n" + s.Text // two elements of the same list
		}
	}
	return all, nil
}

// checkNoDuplicates rejects two documents with the same kind and name, as a node would. A user may add a document without
// noticing that it exists.
func checkNoDuplicates(docs []document) error {
	for i, d := range docs {
		if slices.ContainsFunc(docs[:i], func(o document) bool { return o.kind == d.kind && o.name == d.name }) {
			title := cmp.Or(strings.TrimSpace(d.kind+" "+d.name), "the document with machine: and cluster:")
			return fleet.Errorf(fleet.Invalid, "%s is defined twice", title).WithHint("merge them into one document")
		}
	}
	return nil
}

// documentSettings converts the changes of one document to settings.
func documentSettings(d diff.Document, ours, theirs []document, allowSecrets bool) (all []Setting) {
	kind := strings.TrimPrefix(d.Kind, "v1alpha1")
	if d.Op == diff.Moved {
		return []Setting{{kind: kind, path: []string{"order"}, Text: formatChanges(d, d.Changes...), SkipReason: "patches cannot reorder documents"}}
	}
	a, b := findRoot(ours, kind, d.Name), findRoot(theirs, kind, d.Name)
	if d.Op != diff.Changed {
		s := Setting{Scope: scopeOf(kind, ""), kind: kind, name: d.Name, value: b, Text: formatChanges(d, d.Changes...)}
		s.SkipReason = s.classify(diff.Change{}, allowSecrets)
		return []Setting{s}
	}

	for _, c := range d.Changes {
		path := truncateAtMissing(truncateAtReplacedSection(pathKeys(c.Path)), b)
		s := Setting{Scope: scopeOf(kind, c.Path), kind: kind, name: d.Name, path: path, value: yamlnode.Get(b, path...), Text: formatChanges(d, c)}
		s.adjustForMerge(yamlnode.Get(a, path...))
		s.SkipReason = s.classify(c, allowSecrets)
		all = append(all, s)
	}
	return all
}

func findRoot(docs []document, kind, name string) *yaml.Node {
	for _, d := range docs {
		if d.kind == kind && d.name == name {
			return d.root
		}
	}
	return nil
}

// replacedSections are the free-form sections that a patch replaces as a whole (`merge:"replace"` in the library's types).
var replacedSections = []string{"auditPolicy", "configuration", "overrides", "pod"}

func truncateAtReplacedSection(path []string) []string {
	if i := slices.IndexFunc(path, func(key string) bool { return slices.Contains(replacedSections, key) }); i >= 0 {
		return path[:i+1]
	}
	return path
}

// truncateAtMissing cuts path at the first section that theirs lacks. Deleting only its contents would leave the section behind.
func truncateAtMissing(path []string, theirs *yaml.Node) []string {
	for n := 1; n < len(path); n++ {
		if yamlnode.Get(theirs, path[:n]...) == nil {
			return path[:n]
		}
	}
	return path
}

// adjustForMerge makes the patches reproduce the value exactly, even where a plain merge would append to a list or ignore a zero value.
func (s *Setting) adjustForMerge(ours *yaml.Node) {
	switch {
	case s.value == nil || ours == nil:
	case s.value.Kind == yaml.ScalarNode:
		s.deleteFirst = s.value.Value == "" || s.value.Value == "0"
	case s.value.Kind == yaml.SequenceNode && len(ours.Content) > 0:
		if s.deleteFirst = !s.extendsList(ours); !s.deleteFirst {
			added := *s.value
			added.Content = added.Content[len(ours.Content):]
			s.value = &added
		}
	}
}

// extendsList reports whether the value is our list plus further elements, and a merge appends to this list.
func (s *Setting) extendsList(ours *yaml.Node) bool {
	const replacedLists = "podSubnets serviceSubnets domains advertise importRoutes neighbors ports ingress" // replaced as a whole, like replacedSections
	n := len(ours.Content)
	return n < len(s.value.Content) && !slices.Contains(strings.Fields(replacedLists), s.path[len(s.path)-1]) &&
		slices.EqualFunc(ours.Content, s.value.Content[:n], func(a, b *yaml.Node) bool { return reflect.DeepEqual(decodeNode(a), decodeNode(b)) })
}

// classify sets the setting's flags, and returns why no patch may contain it, or "".
func (s *Setting) classify(c diff.Change, allowSecrets bool) string {
	path := strings.TrimPrefix(s.kind+"."+c.Path, ".")
	inRecord := isUnderAny(path, recordPaths) && !addsDomain(path, c)
	s.DecidedByRecord = inRecord || isImageVersionChange(c)
	s.IsAcceptedCA = strings.Contains(path, "acceptedCAs")
	s.AffectsTrust = s.IsAcceptedCA || isUnderAny(path, secretPaths)
	switch {
	case s.AffectsTrust && !allowSecrets:
		return "secrets and certificates are excluded from patches"
	case inRecord:
		return "set by the cluster or server record, not by a patch"
	case isImageVersionChange(c):
		return "set by the cluster's versions"
	case allowSecrets:
		return ""
	}
	patches, err := ToNamedPatches("", []Setting{*s})
	if err != nil || slices.ContainsFunc(patches, func(p fleet.Patch) bool { return diff.MayContainSecrets([]byte(p.Text)) }) {
		return "it contains a secret: create its patch manually"
	}
	return ""
}
