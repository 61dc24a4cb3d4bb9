package rescue

import (
	"bytes"
	"context"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	adv "github.com/siderolabs/go-adv/adv/talos"
	"github.com/siderolabs/talos/pkg/machinery/meta"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

// Keys of Talos' META partition that we write. Source: talos pkg/machinery/meta/constants.go.
const (
	MetaNetworkConfig   uint8 = meta.MetalNetworkPlatformConfig // 0xa: see Network
	MetaDownloadURLCode uint8 = meta.DownloadURLCode            // 0xb: ${code} of talos.config
	MetaUUIDOverride    uint8 = meta.UUIDOverride               // 0xf
)

// Meta is the content of a META partition, by key.
type Meta map[uint8]string

// metaKeys names the META keys. shown marks the values that are not secret.
var metaKeys = map[uint8]struct {
	name  string
	shown bool
}{
	meta.Upgrade:                     {"upgrade in progress", true},
	meta.StagedUpgradeImageRef:       {"staged upgrade", true},
	meta.StagedUpgradeInstallOptions: {"staged upgrade options", false},
	meta.StateEncryptionConfig:       {"STATE encryption", false},
	MetaNetworkConfig:                {"static network", false},
	MetaDownloadURLCode:              {"one-time code", false},
	meta.UserReserved1:               {"user value 1", false},
	meta.UserReserved2:               {"user value 2", false},
	meta.UserReserved3:               {"user value 3", false},
	MetaUUIDOverride:                 {"UUID", true},
	meta.UniqueMachineToken:          {"machine token", false},
	meta.DiskImageBootloader:         {"image bootloaders", true},
}

// String lists the values for display. It never shows the one-time code, or anything else that may be secret.
func (m Meta) String() string {
	if len(m) == 0 {
		return "nothing"
	}
	var out []string
	for _, key := range sortedKeys(m) {
		known, ok := metaKeys[key]
		text := fmt.Sprintf("%#x", key)
		switch {
		case key == MetaNetworkConfig:
			text += " " + describeNetwork(m[key])
		case known.shown:
			text += " " + known.name + " " + m[key]
		case ok:
			text += " " + known.name
		default:
			text += fmt.Sprintf(" unknown, %d bytes", len(m[key]))
		}
		out = append(out, text)
	}
	return strings.Join(out, ", ")
}

// WriteMeta writes values to the META partition of a disk with a Talos image, and returns its whole content as read back. Other
// keys are kept. They come from the image (customization.meta, boot loaders), which has replaced the META of any earlier system.
func (s *Session) WriteMeta(ctx context.Context, d fleet.Disk, values Meta) (Meta, error) {
	p, err := s.findPartition(ctx, d, "META")
	if err != nil {
		return nil, err
	}
	content, err := s.readMeta(ctx, d, p)
	if err != nil {
		return nil, err
	}

	for key, value := range values {
		if !content.SetTag(key, value) {
			return nil, fleet.Errorf(fleet.Refused, "META of disk %s: no space for value %#x", d.ID(), key)
		}
	}

	raw, err := content.Bytes()
	if err != nil {
		return nil, fmt.Errorf("META: %w", err)
	}
	if err := s.writeFile(ctx, "meta", raw); err != nil {
		return nil, err
	}

	if _, err := s.runScript(ctx, "meta.sh", "write", "/dev/"+d.Name, strconv.Itoa(p.sectorBytes), strconv.FormatInt(p.Start, 10)); err != nil {
		return nil, fmt.Errorf("write META: %w", err)
	}
	return s.verifyMeta(ctx, d, p, values)
}

func (s *Session) verifyMeta(ctx context.Context, d fleet.Disk, p partition, values Meta) (Meta, error) {
	content, err := s.readMeta(ctx, d, p)
	if err != nil {
		return nil, err
	}
	got := metaFromADV(content)
	for key, want := range values {
		if got[key] != want {
			return got, fleet.Errorf(fleet.Unavailable, "META of disk %s: value %#x failed verification", d.ID(), key).
				WithCause(fleet.Cause{Code: fleet.CodeDiskFailing, Disks: []fleet.Disk{d}}).
				WithHint("the disk may be failing: run smartctl in the rescue system")
		}
	}
	return got, nil
}

func sortedKeys(m Meta) []uint8 { return slices.Sorted(maps.Keys(m)) }

func metaFromADV(content *adv.ADV) Meta {
	out := Meta{}
	for key, value := range content.Tags {
		out[uint8(key)] = string(value)
	}
	return out
}

// readMeta decodes META, using its second copy if the first is damaged. A blank partition yields an empty set.
func (s *Session) readMeta(ctx context.Context, d fleet.Disk, p partition) (*adv.ADV, error) {
	out, err := s.runScript(ctx, "meta.sh", "read", "/dev/"+d.Name, strconv.Itoa(p.sectorBytes), strconv.FormatInt(p.Start, 10))
	if err != nil {
		return nil, fmt.Errorf("read META: %w", err)
	}
	raw, err := base64.StdEncoding.DecodeString(strings.TrimSpace(out))
	if err != nil {
		return nil, fleet.Errorf(fleet.Unavailable, "read META of disk %s: %w", d.ID(), err)
	}
	if all, err := adv.NewADV(bytes.NewReader(raw)); err == nil {
		return all, nil
	}
	return adv.NewADV(nil) // an image without META values: nothing to keep
}

// partition is an entry of a partition table. Start and Size are in the disk's sectors.
type partition struct {
	Node  string `json:"node"`
	Start int64  `json:"start"`
	Size  int64  `json:"size"`
	Name  string `json:"name"`

	sectorBytes int
}

func (s *Session) readPartitionTable(ctx context.Context, d fleet.Disk) ([]partition, error) {
	out, err := s.run(ctx, "sfdisk -J "+fleet.ShellQuote("/dev/"+d.Name), nil)
	if err != nil {
		return nil, fmt.Errorf("partition table of %s: %w", d.ID(), err)
	}
	var table struct {
		Table struct {
			Sector     int         `json:"sectorsize"`
			Partitions []partition `json:"partitions"`
		} `json:"partitiontable"`
	}
	if err := json.Unmarshal([]byte(out), &table); err != nil {
		return nil, fleet.Errorf(fleet.Unavailable, "partition table of %s: %w", d.ID(), err)
	}
	for i := range table.Table.Partitions {
		table.Table.Partitions[i].sectorBytes = max(table.Table.Sector, 512) // util-linux before 2.35 does not report it
	}
	return table.Table.Partitions, nil
}

func (s *Session) findPartition(ctx context.Context, d fleet.Disk, label string) (partition, error) {
	all, err := s.readPartitionTable(ctx, d)
	if err != nil {
		return partition{}, err
	}
	for _, p := range all {
		if p.Name == label {
			return p, nil
		}
	}
	return partition{}, fleet.Errorf(fleet.Refused, "disk %s of server %s has no partition %s: it holds no Talos image", d.ID(), s.server, label)
}
