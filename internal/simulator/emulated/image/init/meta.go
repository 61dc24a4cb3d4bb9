package main

import (
	"bytes"
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/siderolabs/talos/pkg/machinery/constants"
	"github.com/siderolabs/talos/pkg/machinery/meta"

	"github.com/talos-manager/talos-manager/internal/simulator/emulated/image/console"
)

// META is two copies of a big-endian 256 KiB block (siderolabs/go-adv v1.0.0 adv/talos).
const (
	blockSize = 256 << 10
	magic     = 0x5a4b3c2d     // at the start; then tag u32, size u32, value, until the tag is 0
	magicEnd  = 0xa5b4c3d2     // in the last 4 bytes
	sumOffset = blockSize - 36 // sha256 of the block with these 32 bytes zeroed
)

// META keys (talos pkg/machinery/meta/constants.go).
const (
	keyNetwork = 0x0a
	keyCode    = 0x0b
	keyUUID    = 0x0f
)

// diskTimeout is how long disks may take to appear.
const diskTimeout = 5 * time.Second

// readMeta reads the META partition. Before Talos is installed there is none, and the kernel command line may supply the values
// (talos ReloadMeta in v1alpha1_sequencer_tasks.go).
func (m *machine) readMeta() error {
	disks, err := findMetaPartitions()
	for start := time.Now(); err == nil && len(disks) == 0 && time.Since(start) < diskTimeout; {
		time.Sleep(50 * time.Millisecond)
		disks, err = findMetaPartitions()
	}
	if err != nil {
		return err
	}
	if len(disks) == 0 {
		return m.readMetaFromCmdline()
	}
	for _, disk := range disks {
		values, err := readMetaFile("/dev/" + disk)
		if err != nil {
			m.report(console.Event{Name: console.Meta, Disk: disk, Text: err.Error()})
			continue
		}
		m.useMeta(disk, values)
	}
	return nil
}

func (m *machine) readMetaFromCmdline() error {
	for _, text := range kernelArgValues(m.cmdline, constants.KernelParamEnvironment) {
		encoded, ok := strings.CutPrefix(text, constants.MetaValuesEnvVar+"=")
		if !ok {
			continue
		}
		list, err := meta.DecodeValues(encoded)
		if err != nil {
			return fmt.Errorf("META values of the kernel command line: %w", err)
		}
		values := map[uint32]string{}
		for _, v := range list {
			values[uint32(v.Key)] = v.Value
		}
		m.useMeta("", values)
	}
	return nil
}

// useMeta reports a set of META values and adopts it if it is the first.
func (m *machine) useMeta(disk string, values map[uint32]string) {
	reported := map[string]string{}
	for tag, value := range values {
		reported[fmt.Sprintf("%#x", tag)] = value
	}
	m.report(console.Event{Name: console.Meta, Disk: disk, Values: reported})
	if m.meta != nil {
		return
	}
	m.meta = values
	if override := values[keyUUID]; override != "" {
		m.uuid = override
	}
}

// findMetaPartitions returns the device names of the partitions labelled META.
func findMetaPartitions() ([]string, error) {
	files, err := filepath.Glob("/sys/class/block/*/uevent")
	if err != nil {
		return nil, err
	}
	var found []string
	for _, file := range files {
		text, err := os.ReadFile(file)
		if err == nil && slices.Contains(strings.Fields(string(text)), "PARTNAME=META") {
			found = append(found, filepath.Base(filepath.Dir(file)))
		}
	}
	return found, nil
}

func readMetaFile(path string) (map[uint32]string, error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	copies := make([]byte, 2*blockSize)
	if _, err := io.ReadFull(f, copies); err != nil {
		return nil, err
	}
	return decodeMeta(copies)
}

// decodeMeta decodes the first intact copy.
func decodeMeta(copies []byte) (map[uint32]string, error) {
	first, err := decodeBlock(copies[:blockSize])
	if err == nil {
		return first, nil
	}
	second, err2 := decodeBlock(copies[blockSize:])
	if err2 == nil {
		return second, nil
	}
	return nil, fmt.Errorf("first copy: %w; second copy: %w", err, err2)
}

func decodeBlock(b []byte) (map[uint32]string, error) {
	be := binary.BigEndian
	if be.Uint32(b) != magic || be.Uint32(b[blockSize-4:]) != magicEnd {
		return nil, fmt.Errorf("it is not META: %x … %x", b[:4], b[blockSize-4:])
	}
	plain := bytes.Clone(b)
	clear(plain[sumOffset : sumOffset+sha256.Size])
	if sum := sha256.Sum256(plain); !bytes.Equal(sum[:], b[sumOffset:sumOffset+sha256.Size]) {
		return nil, fmt.Errorf("its checksum is wrong")
	}
	values := map[uint32]string{}
	for rest := b[4:sumOffset]; len(rest) >= 8; {
		tag, size := be.Uint32(rest), be.Uint32(rest[4:])
		if tag == 0 {
			break
		}
		if int(size) > len(rest)-8 {
			return nil, fmt.Errorf("value %#x is longer than the block", tag)
		}
		values[tag] = string(rest[8 : 8+size])
		rest = rest[8+size:]
	}
	return values, nil
}
