package world

import "slices"

// FreeSpace returns the size of the largest partition that can be added to a disk.
func FreeSpace(d *Disk) int64 {
	g, err := ReadGPT(d, d.SizeBytes)
	if err != nil {
		g = &GPT{}
	}
	_, free := g.largestFreeRange(d.SizeBytes)
	return free
}

// largestFreeRange returns the largest unpartitioned range, rounded to whole MiB.
func (g *GPT) largestFreeRange(diskSize int64) (start, size int64) {
	from := partAlign
	for _, p := range append(g.SortedPartitions(), Partition{Start: diskSize - gptBackupSize}) {
		if free := (p.Start - from) / partAlign * partAlign; free > size {
			start, size = from, free
		}
		from = max(from, (p.Start+p.Size+partAlign-1)/partAlign*partAlign)
	}
	return start, size
}

// GrowPartition extends a partition into the free space after it, up to a total of limit bytes; 0 means no limit.
func GrowPartition(d *Disk, label string, limit int64) error {
	g, err := ReadGPT(d, d.SizeBytes)
	if err != nil {
		return err
	}
	p, end := g.Find(label), d.SizeBytes-gptBackupSize
	for _, next := range g.Partitions {
		if next.Start > p.Start {
			end = min(end, next.Start)
		}
	}
	if limit > 0 {
		end = min(end, p.Start+limit)
	}

	growth := (end - p.Start - p.Size) / partAlign * partAlign
	if growth <= 0 {
		return nil
	}
	d.Discard(p.Start+p.Size, growth)
	p.Size += growth
	return g.Write(d, d.SizeBytes)
}

// DropPartition wipes a partition and removes it from the table.
func DropPartition(d *Disk, label string) error {
	if err := WipePartition(d, label); err != nil {
		return err
	}
	g, err := ReadGPT(d, d.SizeBytes)
	if err != nil {
		return err
	}
	g.Partitions = slices.DeleteFunc(g.Partitions, func(p Partition) bool { return p.Label == label })
	return g.Write(d, d.SizeBytes)
}
