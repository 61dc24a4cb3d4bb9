package patches

import (
	"context"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/base/linediff"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/machineconfig/diff"
)

// DiffRevisions compares two revisions of a layer, without secrets. It accepts the same names as Revision.
func (ls *Layers) DiffRevisions(ctx context.Context, ref LayerRef, from, to string) (d client.LayerDiff, err error) {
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
	d = client.LayerDiff{From: fromHash, To: toHash, Patches: diffPatches(redactor, a, b), Fields: []client.FieldDiff{}}
	addField := func(name, a, b string) {
		if a != b {
			d.Fields = append(d.Fields, client.FieldDiff{Name: name, Old: redactor.String(a), New: redactor.String(b)})
		}
	}
	names := maps.Clone(a.Variables)
	if names == nil {
		names = map[string]string{}
	}

	maps.Copy(names, b.Variables)
	for _, name := range slices.Sorted(maps.Keys(names)) {
		addField("variable "+name, a.Variables[name], b.Variables[name])
	}
	addField("installer image", a.InstallImage, b.InstallImage)
	addField("Kubernetes version", a.KubernetesVersion, b.KubernetesVersion)
	addField("KubeSpan", onOff(a.KubeSpan), onOff(b.KubeSpan))
	return d, nil
}

func diffPatches(redactor *diff.Redactor, a, b fleet.Contents) []client.PatchDiff {
	out := []client.PatchDiff{}
	reordered := isReordered(a, b)
	for i, p := range b.Patches {
		j := a.PatchIndex(p.Name)
		if j < 0 {
			out = append(out, client.PatchDiff{
				Name: p.Name, Op: string(diff.Added), To: DescribePosition(i, p), Lines: diffLines(redactor, "", p.Text),
			})
			continue
		}
		d := client.PatchDiff{
			Name: p.Name, Op: string(diff.Changed), From: DescribePosition(j, a.Patches[j]), To: DescribePosition(i, p),
		}
		switch old := a.Patches[j]; {
		case old.Text != p.Text:
			d.Lines = diffLines(redactor, old.Text, p.Text)
		case DescribePosition(0, old) != DescribePosition(0, p):
		case reordered && i != j:
			d.Op = string(diff.Moved)
		default:
			continue
		}
		out = append(out, d)
	}

	for j, p := range a.Patches {
		if b.PatchIndex(p.Name) < 0 {
			out = append(out, client.PatchDiff{
				Name: p.Name, Op: string(diff.Removed), From: DescribePosition(j, p), Lines: diffLines(redactor, p.Text, ""),
			})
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

func diffLines(redactor *diff.Redactor, a, b string) []client.LineDiff {
	var out []client.LineDiff
	from, to := redactLines(redactor, a), redactLines(redactor, b)
	for _, s := range linediff.Align(linediff.Split(a), linediff.Split(b)) {
		switch {
		case s.New < 0:
			out = append(out, client.LineDiff{Op: string(diff.Removed), Text: from[s.Old]})
		case s.Old < 0:
			out = append(out, client.LineDiff{Op: string(diff.Added), Text: to[s.New]})
		default:
			out = append(out, client.LineDiff{Text: to[s.New]})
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
	return redactor.Lines(linediff.Split(text))
}
