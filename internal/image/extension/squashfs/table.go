package squashfs

import (
	"encoding/binary"

	"github.com/klauspost/compress/zstd"
)

// table collects metadata, such as inodes, in compressed blocks. A record may span blocks.
type table struct {
	compressor *compressor
	blocks     []byte
	pending    []byte // less than a block, not yet compressed
	size       uint32 // of all records, uncompressed
}

// position is the address of a record.
type position struct {
	block  uint32 // offset of the block in the table
	offset uint16 // in the uncompressed block
}

// position returns the address of the next record.
func (t *table) position() position { return position{uint32(len(t.blocks)), uint16(len(t.pending))} }

func (t *table) add(records ...any) {
	for _, record := range records {
		var err error
		if t.pending, err = binary.Append(t.pending, binary.LittleEndian, record); err != nil {
			panic(err) // the type has no fixed size
		}
		t.size += uint32(binary.Size(record))
	}
	for len(t.pending) >= tableBlockSize {
		t.flush(tableBlockSize)
	}
}

func (t *table) finish() []byte {
	if len(t.pending) > 0 {
		t.flush(len(t.pending))
	}
	return t.blocks
}

func (t *table) flush(n int) {
	stored, compressed := t.compressor.compress(t.pending[:n])
	header := uint16(len(stored))
	if !compressed {
		header |= uncompressedTable
	}
	t.blocks = append(binary.LittleEndian.AppendUint16(t.blocks, header), stored...)
	t.pending = t.pending[n:]
}

type compressor struct {
	encoder *zstd.Encoder
	buffer  []byte
}

// compress returns block itself if it does not shrink. The result is valid until the next call.
func (c *compressor) compress(block []byte) (stored []byte, compressed bool) {
	c.buffer = c.encoder.EncodeAll(block, c.buffer[:0])
	if len(c.buffer) >= len(block) {
		return block, false
	}
	return c.buffer, true
}
