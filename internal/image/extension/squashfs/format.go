package squashfs

const (
	magic           = 0x73717368
	compressionZstd = 6
	flagNoFragments = 0x10
	flagNoXattrs    = 0x200

	blockLog        = 17
	blockSize       = 1 << blockLog // as in Talos' own extensions
	tableBlockSize  = 8 << 10
	deviceBlockSize = 4 << 10 // a loop device drops a partial block at the end

	uncompressedData  = 1 << 24 // set in the size of a block
	uncompressedTable = 1 << 15

	maxGroupEntries = 256
	maxNameLength   = 255
	maxPathLength   = 4095
	dotEntriesSize  = 3 // "." and ".." count for the size of a directory, but are not stored
)

// The types of inodes. The extended ones allow files above 4 GiB and listings above 64 KiB.
const (
	typeDirectory         = 1
	typeFile              = 2
	typeSymlink           = 3
	typeExtendedDirectory = 8
	typeExtendedFile      = 9
)

type superblock struct {
	Magic, Inodes, Time, BlockSize, Fragments       uint32
	Compression, BlockLog, Flags, IDs, Major, Minor uint16
	Root, BytesUsed                                 uint64

	IDTable, XattrTable, InodeTable, DirectoryTable, FragmentTable, ExportTable uint64 // offsets
}

// inodeHeader starts every inode.
type inodeHeader struct {
	Type, Permissions, UserIndex, GroupIndex uint16
	Time, Number                             uint32
}

// fileInode is followed by the size of each block.
type fileInode struct {
	Start, Size, Sparse                    uint64
	Links, Fragment, FragmentOffset, Xattr uint32
}

// symlinkInode is followed by the target.
type symlinkInode struct {
	Links, Size uint32
}

type directoryInode struct {
	Links, Size, Block, Parent uint32
	Indexes, Offset            uint16
	Xattr                      uint32
}

// groupHeader precedes a group of entries in the listing of a directory.
type groupHeader struct {
	LastIndex, Block, Number uint32
}

// directoryEntry is followed by the name.
type directoryEntry struct {
	Offset      uint16
	NumberDelta int16
	Type        uint16
	NameEnd     uint16 // length minus one
}
