package modernise

import (
	"fmt"
	"regexp"
	"strconv"
	"strings"

	"github.com/siderolabs/talos/pkg/machinery/config/types/v1alpha1"
	"go.yaml.in/yaml/v4"

	"github.com/talos-manager/talos-manager/internal/base/yamlnode"
)

func installRules() []rule {
	const image = "kernel arguments and extensions come from the boot image; set them in the schematic"
	return []rule{
		{"machine.install.extensions", oldestMinor, oldestMinor, "", image, moveExtensions},
		{kernelArgsPath, minorMultiDocument, minorMultiDocument, "", image, moveKernelArguments},
		{"machine.install", minorKubernetesDocs, minorKubernetesDocs, "UnattendedInstallConfig", "the installation is a document, and the generated config may have one", moveInstall},
	}
}

const kernelArgsPath = "machine.install.extraKernelArgs"

// kernelLogArg is the kernel argument that has its own document since Talos 1.5.
const kernelLogArg = "talos.logging.kernel="

func moveKernelArguments(w *rewriter, f legacyField) {
	if isDelete(f.val) {
		return
	}
	logs := 0
	for _, n := range yamlnode.Items(f.val) {
		if url, ok := strings.CutPrefix(n.Value, kernelLogArg); ok {
			logs++
			d := w.ensureDocument("KmsgLogConfig", numberedName("remote-log", logs), allNodes)
			d.adoptComments(n, f)
			d.set(nil, withLineComment(yamlnode.String(url), n), "url")
			continue
		}
		arg := w.vars.unmask(n.Value)
		w.schematic.KernelArguments = append(w.schematic.KernelArguments, arg)
		item := f
		item.line = n.Line
		w.addNote(ToSchematic, item, "kernel arguments belong in the schematic: %s", arg)
	}
	if uki := yamlnode.Get(w.current.root, "machine", "install", "grubUseUKICmdline"); uki != nil {
		w.removeField([]string{"machine", "install", "grubUseUKICmdline"}) // it was only needed for the arguments
	}
}

// kernelArgsRejectedSince returns the first minor version that rejects kernel arguments in this config.
func kernelArgsRejectedSince(root *yaml.Node) int {
	if uki := yamlnode.Get(root, "machine", "install", "grubUseUKICmdline"); uki != nil && uki.Value == "false" {
		return minorKubernetesDocs
	}
	return minorMultiDocument
}

// numberedName returns base for n < 2, and base-n otherwise.
func numberedName(base string, n int) string {
	if n < 2 {
		return base
	}
	return fmt.Sprintf("%s-%d", base, n)
}

var extensionImage = regexp.MustCompile(`^(?:[^/]+\.[^/]+/)?(.+?)(?::[^:/]+)?(?:@.*)?$`)

func moveExtensions(w *rewriter, f legacyField) {
	for _, n := range yamlnode.Items(f.val) {
		image := w.vars.unmask(yamlnode.Text(n, "image"))
		if m := extensionImage.FindStringSubmatch(image); m != nil {
			image = m[1]
		}
		w.schematic.Extensions = append(w.schematic.Extensions, image)
		item := f
		item.line = n.Line
		w.addNote(ToSchematic, item, "system extensions belong in the schematic: %s", image)
	}
}

func moveInstall(w *rewriter, f legacyField) {
	if isDelete(f.val) {
		w.deleteGenerated("UnattendedInstallConfig", "", allNodes, f.key)
		return
	}
	var d *document
	write := func(key, val *yaml.Node, path ...string) {
		if d == nil {
			d = w.ensureDocument("UnattendedInstallConfig", "", allNodes)
			d.root.Content[0].HeadComment = joinComments(d.root.Content[0].HeadComment, f.key.HeadComment)
		}
		d.set(key, val, path...)
	}

	if w.opts.Installed {
		w.addNote(Hint, f, "the image is on the disk before the node boots: install settings are omitted")
		return
	}
	selector := yamlnode.Get(f.val, "diskSelector")
	for _, p := range keyValuePairs(f.val) {
		switch p[0].Value {
		case "image":
			write(p[0], p[1], "installer", "image")
		case "wipe":
			wipe, known := parseBool(p[1])
			if known && !wipe && selector == nil && yamlnode.Text(f.val, "disk") == "" {
				continue // the generated default, if there is a document at all
			}
			write(p[0], p[1], "provisioning", "wipe")
		case "disk":
			if selector == nil && p[1].Value != "" { // a selector overrides the disk's name
				write(p[0], withLineComment(yamlnode.String("disk.dev_path == "+strconv.Quote(p[1].Value)), p[1]), "provisioning", "diskSelector", "match")
			}
		case "diskSelector":
			if match, ok := w.diskSelectorCEL(f, p[1]); ok {
				write(p[0], yamlnode.String(match), "provisioning", "diskSelector", "match")
			}
		default:
			w.noteDroppedInstallField(f, p)
		}
	}

	if d != nil && yamlnode.Get(d.root, "provisioning", "diskSelector") == nil {
		w.addNote(Hint, f, "UnattendedInstallConfig needs a disk: this patch is for configs that were generated with an install disk")
	}
}

// noteDroppedInstallField leaves a note for an install setting that has no equivalent.
func (w *rewriter) noteDroppedInstallField(f legacyField, pair [2]*yaml.Node) {
	enabled, _ := parseBool(pair[1])
	f.path, f.line = f.path+"."+pair[0].Value, pair[0].Line
	switch pair[0].Value {
	case "bootloader": // never had an effect
	case "legacyBIOSSupport":
		if enabled {
			w.addNote(ByHand, f, "the installer no longer marks the disk bootable for legacy BIOS: check that the machine boots")
		}
	case "grubUseUKICmdline":
		if !enabled {
			w.addNote(Hint, f, "kernel arguments come from the boot image now")
		}
	default:
		w.addNote(ByHand, f, "%s has no equivalent", pair[0].Value)
	}
}

// diskSelectorCEL translates a disk selector to the same CEL expression as the library (InstallConfig.DiskMatchExpression).
func (w *rewriter) diskSelectorCEL(f legacyField, n *yaml.Node) (string, bool) {
	var terms []string
	glob := func(key, cel string) {
		if v := yamlnode.Text(n, key); v != "" {
			terms = append(terms, fmt.Sprintf("glob(%s, disk.%s)", strconv.Quote(v), cel))
		}
	}

	if size := yamlnode.Text(n, "size"); size != "" {
		term, ok := w.diskSizeCEL(size)
		if !ok {
			w.addNote(ByHand, f, "invalid disk size %q: set provisioning.diskSelector.match of UnattendedInstallConfig", size)
			return "", false
		}
		terms = append(terms, term)
	}

	glob("uuid", "uuid")
	glob("wwid", "wwid")
	glob("model", "model")
	glob("serial", "serial")
	glob("modalias", "modalias")
	terms = append(terms, `disk.transport != ""`)
	switch yamlnode.Text(n, "type") {
	case "":
	case "nvme":
		terms = append(terms, `disk.transport == "nvme"`)
	case "sd":
		terms = append(terms, `disk.transport == "mmc"`)
	case "hdd":
		terms = append(terms, "disk.rotational")
	case "ssd":
		terms = append(terms, "!disk.rotational")
	}

	glob("busPath", "bus_path")
	if yamlnode.Text(n, "name") != "" {
		w.addNote(ByHand, f, "disks can no longer be selected by name: use wwid or serial")
		return "", false
	}
	return strings.Join(append(terms, "!disk.readonly", "!disk.cdrom"), " && "), true
}

// diskSizeCEL parses a size condition as the library does and returns it as CEL.
func (w *rewriter) diskSizeCEL(text string) (string, bool) {
	var m v1alpha1.InstallDiskSizeMatcher
	if err := yamlnode.Unmarshal([]byte(strconv.Quote(text)), &m, yamlnode.File); err != nil {
		return "", false
	}
	op := m.MatchData.Op
	if op == "" {
		op = "=="
	}
	return fmt.Sprintf("disk.size %s %du", op, m.MatchData.Size), true
}
