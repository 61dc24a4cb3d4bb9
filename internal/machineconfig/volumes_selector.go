package machineconfig

import (
	"strings"

	"github.com/google/cel-go/cel"
	"github.com/google/cel-go/common/types"
	blockpb "github.com/siderolabs/talos/pkg/machinery/api/resource/definitions/block"
	"github.com/siderolabs/talos/pkg/machinery/cel/celenv"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

// selectorMatch is the result of evaluating a selector. It is matchMaybe if the result depends on an unknown property of the disk.
type selectorMatch int

const (
	matchNo selectorMatch = iota
	matchMaybe
	matchYes
)

// selectorCache holds compiled selectors by their text. All servers of a plan share the same few.
var selectorCache = newLRU[string, cel.Program](1024)

// maxSelectorCost limits the CEL cost of evaluating a selector.
const maxSelectorCost = 100_000

// compileSelector returns nil for an invalid expression, which validation reports.
func compileSelector(text string) cel.Program {
	if program, ok := selectorCache.get(text); ok {
		return program
	}
	var program cel.Program
	env := celenv.MemberVolumeLocator() // declares all variables of volume and array selectors
	if ast, issues := env.Compile(text); issues.Err() == nil {
		program, _ = env.Program(ast, cel.EvalOptions(cel.OptPartialEval), cel.CostLimit(maxSelectorCost))
	}
	selectorCache.put(text, program, 1)
	return program
}

// diskView holds the properties of a disk that selectors can test.
type diskView struct {
	variants []*blockpb.DiskSpec // the ways in which Talos may report the disk
	unknown  []*cel.AttributePatternType
	system   bool
}

func unknownFields(names ...string) []*cel.AttributePatternType {
	all := []*cel.AttributePatternType{cel.AttributePattern("volume"), cel.AttributePattern("volume_id")}
	for _, name := range names {
		all = append(all, cel.AttributePattern("disk").QualString(name))
	}
	return all
}

var (
	unknownDiskFields = unknownFields("bus_path", "firmware_version", "io_size", "modalias", "pretty_size", "secondary_disks", "sub_system", "symlinks", "uuid")
	// An array has no transport or model. Its size and names depend on how it is created.
	unknownArrayFields = append(unknownFields("dev_path", "rotational", "sector_size", "size", "wwid"), unknownDiskFields...)
)

// newDiskView returns the view of a known disk. Talos reads sysfs, while the rescue system queries udev, and they agree only on
// NVMe disks. For other disks, sysfs may lack the serial number, truncates the model to 16 characters, and names the transport
// after the driver.
func newDiskView(d *fleet.Disk, system bool) diskView {
	newSpec := func(transport, model, serial string) *blockpb.DiskSpec {
		return &blockpb.DiskSpec{
			DevPath: "/dev/" + d.Name, Size: uint64(d.SizeBytes), SectorSize: uint64(max(d.SectorBytes, 512)), Wwid: d.WWID, Rotational: d.Rotational,
			Transport: transport, Model: model, Serial: serial,
		}
	}
	view := diskView{variants: []*blockpb.DiskSpec{newSpec(d.Transport, d.Model, d.Serial)}, unknown: unknownDiskFields, system: system}
	if d.Transport == "nvme" {
		return view
	}
	transport := d.Transport
	if transport == "" || transport == "scsi" {
		transport = "virtio"
	}
	view.variants = append(view.variants, newSpec(transport, strings.TrimSpace(d.Model[:min(16, len(d.Model))]), ""))
	return view
}

func unknownDiskView(system bool) diskView {
	return diskView{variants: []*blockpb.DiskSpec{{}}, unknown: append(unknownFields(), cel.AttributePattern("disk")), system: system}
}

func arrayDiskView() diskView {
	return diskView{variants: []*blockpb.DiskSpec{{}}, unknown: unknownArrayFields}
}

// matches evaluates a selector against the disk. If it fails, Talos fails with the same error.
func (d diskView) matches(selector string) (selectorMatch, error) {
	if selector == systemDiskSelector { // the only selector in most configs; skip CEL
		if d.system {
			return matchYes, nil
		}
		return matchNo, nil
	}
	program := compileSelector(selector)
	if program == nil {
		return matchMaybe, nil
	}

	matched := 0
	for i, spec := range d.variants {
		values, err := cel.PartialVars(map[string]any{"disk": spec, systemDiskSelector: d.system}, d.unknown...)
		if err != nil {
			return matchMaybe, nil
		}
		switch result, _, err := program.Eval(values); {
		case err != nil && i == 0 && spec.GetDevPath() != "":
			return matchNo, err
		case err != nil || types.IsUnknown(result):
			return matchMaybe, nil
		case result == types.True:
			matched++
		}
	}
	switch matched {
	case 0:
		return matchNo, nil
	case len(d.variants):
		return matchYes, nil
	}
	return matchMaybe, nil
}
