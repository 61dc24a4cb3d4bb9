package machineconfig

//lint:file-ignore SA1019 fields that are deprecated for the newest Talos are all that older ones have

import (
	"regexp"
	"slices"
	"strings"

	"github.com/siderolabs/talos/pkg/machinery/config"
	"github.com/siderolabs/talos/pkg/machinery/config/types/cri"
	"github.com/siderolabs/talos/pkg/machinery/config/types/v1alpha1"
)

// containerd 2 (Talos v1.8 and later) split the CRI plugin that older guides configure, and ignores settings for the old plugin
// (containerd/docs/cri/config.md, "Config versions").
const (
	legacyCRIPlugin = "io.containerd.grpc.v1.cri"
	runtimePlugin   = `plugins."io.containerd.cri.v1.runtime"`
	imagesPlugin    = `plugins."io.containerd.cri.v1.images"`
)

var (
	tomlTable      = regexp.MustCompile(`^\s*\[\s*([^\[\]]+?)\s*\]\s*(?:#.*)?$`)
	tomlKey        = regexp.MustCompile(`^\s*([A-Za-z0-9_-]+)\s*=`)
	legacyCRITable = regexp.MustCompile(`^plugins\s*\.\s*["']io\.containerd\.grpc\.v1\.cri["']\s*\.?\s*(.*)$`)

	// Keys in neither list belong to the runtime plugin.
	imagePluginKeys = []string{
		"snapshotter", "disable_snapshot_annotations", "discard_unpacked_layers", "max_concurrent_downloads", "image_pull_progress_timeout",
		"image_pull_with_sync_fs", "stats_collect_period", "registry", "image_decryption",
	}
	streamingKeys = []string{
		"disable_tcp_service", "stream_server_address", "stream_server_port", "stream_idle_timeout", "enable_tls_streaming", "x509_key_pair_streaming",
	}
)

// ConvertToContainerd2 moves settings of the old CRI plugin to the tables that containerd 2 reads. changed is false if toml does
// not mention the old plugin.
func ConvertToContainerd2(toml string) (_ string, changed bool) {
	if !strings.Contains(toml, legacyCRIPlugin) {
		return toml, false
	}
	var order []string
	tables := map[string][]string{}
	table, target, inLegacyTable := "", "", false
	add := func(name, line string) {
		if _, known := tables[name]; !known {
			order, tables[name] = append(order, name), nil
		}
		if line = strings.TrimRight(line, " \t\r\n"); line != "" {
			tables[name] = append(tables[name], line)
		}
	}
	for line := range strings.Lines(toml) {
		if m := tomlTable.FindStringSubmatch(strings.TrimRight(line, "\r\n")); m != nil {
			legacyMatch := legacyCRITable.FindStringSubmatch(m[1])
			if inLegacyTable, table = legacyMatch != nil, m[1]; inLegacyTable {
				table = legacyMatch[1]
				continue
			}
			target = table
			add(target, "")
			continue
		}
		if m := tomlKey.FindStringSubmatch(line); m != nil && inLegacyTable {
			if target = containerd2Table(table, m[1]); m[1] == "sandbox_image" {
				line = strings.Replace(line, m[1], "sandbox", 1)
			}
		}
		add(target, line)
	}

	var out strings.Builder
	for _, name := range order {
		if name != "" && (len(tables[name]) > 0 || name == "plugins") {
			out.WriteString("[" + name + "]\n")
		}
		for _, line := range tables[name] {
			out.WriteString("  " + strings.TrimSpace(line) + "\n")
		}
	}

	return out.String(), true
}

// containerd2Table returns the containerd 2 table for a key in a subtable of the old CRI plugin.
func containerd2Table(subtable, key string) string {
	first, _, _ := strings.Cut(subtable, ".")
	plugin := runtimePlugin
	switch {
	case key == "sandbox_image":
		return imagesPlugin + ".pinned_images"
	case slices.Contains(imagePluginKeys, key) && (subtable == "" || subtable == "containerd"):
		return imagesPlugin
	case slices.Contains(imagePluginKeys, first):
		plugin = imagesPlugin
	case slices.Contains(streamingKeys, key), slices.Contains(streamingKeys, first):
		plugin = `plugins."` + legacyCRIPlugin + `"`
	}
	return strings.TrimSuffix(plugin+"."+subtable, ".")
}

// lastContainerd1Minor is the last Talos minor version whose containerd reads the old plugin.
const lastContainerd1Minor = 7

// convertContainerdSettings rewrites settings from older guides for containerd 2.
func convertContainerdSettings(d *documents) {
	for i, doc := range d.list {
		if c, ok := doc.Document.(*cri.CRICustomizationConfigV1Alpha1); ok {
			if text, changed := ConvertToContainerd2(c.CustomizationContent); changed {
				d.mutableAt(i).(*cri.CRICustomizationConfigV1Alpha1).CustomizationContent = text
			}
		}
	}
	old := findDocument[*v1alpha1.Config](d)
	if old == nil || old.MachineConfig == nil {
		return
	}
	for i, f := range old.MachineConfig.MachineFiles {
		if f == nil || f.FilePath != criCustomizationPath {
			continue
		}
		if text, changed := ConvertToContainerd2(f.FileContent); changed {
			mutableDocument[*v1alpha1.Config](d).MachineConfig.MachineFiles[i].FileContent = text
		}
	}
}

func usesContainerd1(contract *config.VersionContract) bool {
	return contract.Minor <= lastContainerd1Minor
}
