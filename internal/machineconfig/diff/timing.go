package diff

import (
	"slices"
	"strings"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

// ChangesWithEffect returns the names of the changes that have one of the effects, such as "machine.sysctls" or "KubeletConfig image".
func (p *Prediction) ChangesWithEffect(effects ...Effect) []string {
	var all []string
	for _, o := range p.Outcomes {
		if !slices.Contains(effects, o.Effect) {
			continue
		}
		if name := changeName(o.Document, o.Path); !slices.Contains(all, name) {
			all = append(all, name)
		}
	}
	return all
}

// ChangesAfterReboot returns the names of the changes that take effect only after a reboot.
func (p *Prediction) ChangesAfterReboot() []string { return p.ChangesWithEffect(AfterReboot, Reboot) }

// MayDisruptNow reports whether a change takes effect at once and could break the node. Labels, annotations and taints do not count.
func (p *Prediction) MayDisruptNow() bool {
	return slices.ContainsFunc(p.ChangesWithEffect(Immediate, Restart), func(name string) bool {
		return !slices.ContainsFunc([]string{"machine.nodeLabels", "machine.nodeAnnotations", "machine.nodeTaints"}, func(prefix string) bool { return strings.HasPrefix(name, prefix) })
	})
}

// ChangeNames returns the names of all changes, in the format of Prediction.ChangesWithEffect.
func (d *Diff) ChangeNames() []string {
	var all []string
	for _, doc := range d.Documents {
		for _, c := range doc.Changes {
			all = append(all, changeName(doc.Title(), c.Path))
		}
		if len(doc.Changes) == 0 {
			all = append(all, changeName(doc.Title(), ""))
		}
	}
	return all
}

func changeName(title, path string) string {
	if title == (&Document{Kind: v1alpha1Kind}).Title() {
		return sanitizeLine(path)
	}
	return sanitizeLine(strings.TrimSpace(title + " " + path))
}

// DescribeTiming explains in sentences when each change takes effect once the node has the config. rebooted means that the node
// reboots with it.
func (p *Prediction) DescribeTiming(rebooted bool) string {
	now, later := p.ChangesWithEffect(Immediate, Restart), p.ChangesWithEffect(AfterReboot, Reboot)
	if rebooted {
		now, later = append(now, later...), nil
	}
	var all []string
	for _, group := range []struct {
		what  string
		names []string
	}{
		{"Effective on apply", now},
		{"Takes effect after the next reboot", later},
		{"Takes effect on Talos install or upgrade, or volume creation", p.ChangesWithEffect(AtInstall)},
		{"Creates missing Kubernetes objects, but updates or deletes none until `cluster upgrade-k8s` runs", p.ChangesWithEffect(NewObjects)},
	} {
		if len(group.names) > 0 {
			all = append(all, group.what+": "+fleet.JoinTruncated(group.names, maxNamedChanges)+".")
		}
	}
	return strings.Join(all, " ")
}

// maxNamedChanges limits the changes listed in one sentence.
const maxNamedChanges = 5
