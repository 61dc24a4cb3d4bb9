package diff

import (
	"slices"
	"strings"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

// Of names the changes that have one of these effects: "machine.sysctls", "KubeletConfig image".
func (v *Verdict) Of(effects ...Effect) []string {
	var all []string
	for _, o := range v.Outcomes {
		if !slices.Contains(effects, o.Effect) {
			continue
		}
		if name := wordsFor(o.Document, o.Path); !slices.Contains(all, name) {
			all = append(all, name)
		}
	}
	return all
}

// Later names the changes that a node follows after a reboot only.
func (v *Verdict) Later() []string { return v.Of(AfterReboot, Reboot) }

// Felt says whether something changes at once that a node may not work with. Labels and taints are only words of Kubernetes.
func (v *Verdict) Felt() bool {
	return slices.ContainsFunc(v.Of(Immediate, Restart), func(name string) bool {
		return !slices.ContainsFunc([]string{"machine.nodeLabels", "machine.nodeAnnotations", "machine.nodeTaints"}, func(words string) bool { return strings.HasPrefix(name, words) })
	})
}

// Names names what differs, as Verdict.Of does.
func (d *Diff) Names() []string {
	var all []string
	for _, doc := range d.Documents {
		for _, c := range doc.Changes {
			all = append(all, wordsFor(doc.Title(), c.Path))
		}
		if len(doc.Changes) == 0 {
			all = append(all, wordsFor(doc.Title(), ""))
		}
	}
	return all
}

func wordsFor(title, path string) string {
	if title == (&Document{Kind: v1alpha1Kind}).Title() {
		return oneLine(path)
	}
	return oneLine(strings.TrimSpace(title + " " + path))
}

// When says in sentences when what changes takes effect, once a node has the config. rebooted: it reboots with it.
func (v *Verdict) When(rebooted bool) string {
	now, later := v.Of(Immediate, Restart), v.Of(AfterReboot, Reboot)
	if rebooted {
		now, later = append(now, later...), nil
	}
	var all []string
	for _, group := range []struct {
		what  string
		names []string
	}{
		{"In effect", now},
		{"Not in effect before the next reboot", later},
		{"In effect when Talos is installed or upgraded, or a volume is created", v.Of(AtInstall)},
		{"Only for Kubernetes objects that do not exist yet", v.Of(NewObjects)},
	} {
		if len(group.names) > 0 {
			all = append(all, group.what+": "+fleet.JoinTruncated(group.names, mostNamed)+".")
		}
	}
	return strings.Join(all, " ")
}

// mostNamed is how many changes a sentence names.
const mostNamed = 5
