package foreign

import (
	"cmp"
	"regexp"
	"strings"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/machineconfig/fleetfile"
)

// readOmniHeader reads the fields that every document has, and returns its name.
func readOmniHeader(doc *node) string {
	doc.get("kind")
	for _, key := range []string{"labels", "annotations"} {
		if field := doc.get(key); field != nil && len(field.children) > 0 {
			field.skip("%s: they exist only in Omni, not on nodes", key)
		}
	}
	return doc.get("name").text()
}

// skipFeatures reports the services of Omni that the cluster uses.
func (t *omniTemplate) skipFeatures() {
	features := t.root.get("features")
	encrypt := fleet.Command("recipe apply", "disk-encryption", "--layer", "cluster/"+t.cluster.Name)
	for key, reason := range map[string]string{
		"diskEncryption":                "Omni holds the keys, so the disks would not be encrypted. Before you install: " + encrypt.Command,
		"enableWorkloadProxy":           "the manager has no workload proxy; use an ingress",
		"useEmbeddedDiscoveryService":   "the manager has no discovery service; nodes use the public one",
		"disablePublicDiscoveryService": "nodes use the public discovery service unless a patch disables it",
		"enableNodeAuditSkip":           "it applies only to Omni's node audit",
	} {
		if field := features.get(key); field.isTrue() {
			field.skip("%s: %s", key, reason)
		}
	}
	if interval := features.get("backupConfiguration").get("interval"); strings.Trim(interval.text(), "0hms") != "" {
		interval.skip("backupConfiguration: a template has no backup destination. Add backups, with every: %s, to the Cluster", interval.text())
	}

	kubernetes := t.root.get("kubernetes")
	for _, manifest := range kubernetes.get("manifests").items() {
		manifest.skip("manifest %s: the manager does not sync manifests. Use kubectl, or make it an inline manifest in a patch", manifest.value("name"))
	}
	kubernetes.skipFields(map[string]string{"healthchecks": "the manager does not run their jobs. Add gates to the Cluster instead"})
}

// skipSetFields reports the fields of a machine set that have no counterpart. member is a server of the set.
func skipSetFields(set *node, member fleetfile.Server) {
	const pace = "rollout pace is set by command flags, not in files"
	set.skipFields(map[string]string{
		"machineClass":    "Omni picks these machines. Add a Server for each, with " + describeFields(member),
		"bootstrapSpec":   "the manager cannot read Omni's backups, so the cluster starts empty",
		"updateStrategy":  pace,
		"upgradeStrategy": pace,
		"deleteStrategy":  "files never remove nodes",
	})
}

// omniInstallDisk converts a machine's install disk to a disk rule, or reports it and returns "".
func omniInstallDisk(install *node) string {
	const advice = "If the server has several disks, set its installDisk to a WWID or a rule"
	install.skipFields(map[string]string{"disk": "device names change between boots. " + advice})
	selector := install.get("diskSelector")
	if selector.text() == "" {
		return ""
	}

	var conditions []string
	for term := range strings.SplitSeq(selector.text(), "&&") {
		conditions = append(conditions, diskCondition(strings.TrimSpace(term)))
	}
	rule := fleet.DiskRulePrefix + strings.Join(conditions, ",")
	if _, err := fleet.ParseDiskRule(rule); err != nil {
		selector.skip("diskSelector: no equivalent disk rule. %s", advice)
		return ""
	}
	return rule
}

var (
	celDiskText = regexp.MustCompile(`^disk\.(transport|model|serial|wwid)\s*==\s*["']([\w .:-]+)["']$`)
	celDiskSize = regexp.MustCompile(`^disk\.size\s*([<>]=?)\s*(\d+)u?(?:\s*\*\s*([MGT]i?B))?$`)
)

// diskCondition converts a CEL comparison to a condition of a disk rule, or returns "".
func diskCondition(term string) string {
	if m := celDiskText.FindStringSubmatch(term); m != nil {
		return m[1] + "=" + m[2]
	}
	if m := celDiskSize.FindStringSubmatch(term); m != nil {
		return "size" + m[1] + m[2] + cmp.Or(m[3], "B")
	}
	return map[string]string{"disk.rotational": "type=hdd", "!disk.rotational": "type=ssd"}[term]
}
