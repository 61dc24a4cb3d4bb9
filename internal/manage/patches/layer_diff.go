package patches

import (
	"context"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/machineconfig/diff"
)

// LayerDiff holds the differences between two revisions of a layer, without secrets.
type LayerDiff struct {
	From, To string // full hashes; empty if never saved
	Patches  []PatchDiff
	// Fields holds the other differences: variables (as "variable NAME") and, for configs, the installer image, Kubernetes
	// version and KubeSpan.
	Fields []FieldDiff
}

// Empty reports whether the revisions are equal.
func (d *LayerDiff) Empty() bool { return len(d.Patches) == 0 && len(d.Fields) == 0 }

// PatchDiff is a patch that differs. It has no Lines if only its position or filters changed.
type PatchDiff struct {
	Name  string
	Op    diff.Op
	From  string // position and filters, such as "2. worker, arm64, off"; empty if absent
	To    string
	Lines []DiffLine // the whole text, including unchanged lines
}

type DiffLine struct {
	Op   diff.Op // Added, Removed, or "" if unchanged
	Text string
}

// FieldDiff is a value that differs. An empty string means unset.
type FieldDiff struct{ Name, Old, New string }

// DiffRevisions compares two revisions of a layer. It accepts the same names as Revision.
func (ls *Layers) DiffRevisions(ctx context.Context, ref LayerRef, from, to string) (d LayerDiff, err error) {
	snap, layer, err := ls.loadLayer(ctx, ref)
	if err != nil {
		return d, err
	}
	a, fromHash, err := ls.loadRevision(ctx, snap, layer, from)
	if err != nil {
		return d, err
	}

	b, toHash, err := ls.loadRevision(ctx, snap, layer, to)
	if err != nil {
		return d, err
	}
	redactor := snap.layerRedactor(layer, a, b)
	d = LayerDiff{From: fromHash, To: toHash, Patches: diffPatches(redactor, a, b)}
	names := maps.Clone(a.Variables)
	if names == nil {
		names = map[string]string{}
	}

	maps.Copy(names, b.Variables)
	for _, name := range slices.Sorted(maps.Keys(names)) {
		d.addField(redactor, "variable "+name, a.Variables[name], b.Variables[name])
	}
	d.addField(redactor, "installer image", a.InstallImage, b.InstallImage)
	d.addField(redactor, "Kubernetes version", a.KubernetesVersion, b.KubernetesVersion)
	d.addField(redactor, "KubeSpan", onOff(a.KubeSpan), onOff(b.KubeSpan))
	return d, nil
}

func (d *LayerDiff) addField(redactor *diff.Redactor, name, a, b string) {
	if a != b {
		d.Fields = append(d.Fields, FieldDiff{name, redactor.String(a), redactor.String(b)})
	}
}

func diffPatches(redactor *diff.Redactor, a, b fleet.Contents) []PatchDiff {
	var out []PatchDiff
	reordered := isReordered(a, b)
	for i, p := range b.Patches {
		j := a.PatchIndex(p.Name)
		if j < 0 {
			out = append(out, PatchDiff{Name: p.Name, Op: diff.Added, To: DescribePosition(i, p), Lines: diffLines(redactor, "", p.Text)})
			continue
		}
		d := PatchDiff{Name: p.Name, Op: diff.Changed, From: DescribePosition(j, a.Patches[j]), To: DescribePosition(i, p)}
		switch old := a.Patches[j]; {
		case old.Text != p.Text:
			d.Lines = diffLines(redactor, old.Text, p.Text)
		case DescribePosition(0, old) != DescribePosition(0, p):
		case reordered && i != j:
			d.Op = diff.Moved
		default:
			continue
		}
		out = append(out, d)
	}

	for j, p := range a.Patches {
		if b.PatchIndex(p.Name) < 0 {
			out = append(out, PatchDiff{Name: p.Name, Op: diff.Removed, From: DescribePosition(j, p), Lines: diffLines(redactor, p.Text, "")})
		}
	}
	return out
}

// DescribePosition formats a patch's position and filters, such as "2. worker, arm64, off".
func DescribePosition(i int, p fleet.Patch) string {
	var limits []string
	for _, l := range []string{string(p.Role), string(p.Architecture), string(p.Provider)} {
		if l != "" {
			limits = append(limits, l)
		}
	}
	if len(limits) == 0 {
		limits = append(limits, "all")
	}
	if p.Off {
		limits = append(limits, "off")
	}
	return strconv.Itoa(i+1) + ". " + strings.Join(limits, ", ")
}

func diffLines(redactor *diff.Redactor, a, b string) []DiffLine {
	var out []DiffLine
	from, to := redactLines(redactor, a), redactLines(redactor, b)
	for _, s := range alignLines(splitLines(a), splitLines(b)) {
		switch {
		case s.b < 0:
			out = append(out, DiffLine{diff.Removed, from[s.a]})
		case s.a < 0:
			out = append(out, DiffLine{diff.Added, to[s.b]})
		default:
			out = append(out, DiffLine{"", to[s.b]})
		}
	}
	return out
}

// layerRedactor returns a redactor for the given contents and for the clusters that may use the layer.
func (snap *snapshot) layerRedactor(layer resolvedLayer, all ...fleet.Contents) *diff.Redactor {
	secrets := snap.newSecretSet()
	for id, c := range snap.Clusters {
		if layer.cluster.ID == "" || layer.cluster.ID == id {
			secrets.AddBundles(c.Secrets, c.AcceptedSecrets)
		}
	}
	for _, c := range all {
		secrets.AddContents(c)
	}
	return secrets.Redactor()
}

// redactLines splits text into lines and redacts them, preserving line numbers.
func redactLines(redactor *diff.Redactor, text string) []string {
	return redactor.Lines(splitLines(text))
}
