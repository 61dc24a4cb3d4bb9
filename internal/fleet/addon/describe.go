package addon

import (
	"fmt"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/fleet"
)

// DiffLines returns a line for each object, followed by the old and new values of its changed fields.
func DiffLines(objects []client.AddonObject) (lines []string) {
	formats := map[string]string{"create": "+ %s", "update": "~ %s", "delete": "- %s", "keep": "  %s (kept)"}
	for _, o := range objects {
		lines = append(lines, fmt.Sprintf(formats[o.Action], o.Name))
		for _, field := range o.Before {
			lines = append(lines, "    - "+field)
		}
		for _, field := range o.After {
			lines = append(lines, "    + "+field)
		}
	}
	return lines
}

// DescribeChange returns a title like "Install hccm in prod".
func DescribeChange(action, name, cluster string) string {
	if EndsManagement(action) {
		return fleet.Capitalize(action) + " " + name + " from " + cluster
	}
	return fleet.Capitalize(action) + " " + name + " in " + cluster
}

// DescribeSource returns a sentence that names a chart and its namespace.
func DescribeSource(s client.AddonSource) string {
	return fmt.Sprintf("Chart %s %s from %s, in namespace %s.", s.Chart, s.Version, s.Repository, s.Namespace)
}

// EndsManagement reports whether the manager no longer has the add-on after an action.
func EndsManagement(action string) bool {
	return action == client.AddonRemove || action == client.AddonDetach
}

// ValuesFile returns the name of the file that HelmCommand reads.
func ValuesFile(name string) string { return name + "-values.yaml" }

// HelmCommand returns the shell command with which Helm adopts the objects of a detached add-on.
func HelmCommand(a client.Addon) string {
	return fmt.Sprintf("helm install %s %s --repo %s --version %s --namespace %s --values %s --take-ownership",
		a.Name, fleet.ShellQuote(a.Chart), fleet.ShellQuote(a.Repository), fleet.ShellQuote(a.Version),
		a.Namespace, ValuesFile(a.Name))
}
