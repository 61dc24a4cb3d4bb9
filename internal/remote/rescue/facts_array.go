package rescue

import (
	"cmp"
	"slices"
	"strconv"
	"strings"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

// arrayKinds maps a member device's signature to the kind of its array.
var arrayKinds = map[string]string{
	"linux_raid_member": "md", "ddf_raid_member": "md", "isw_raid_member": "md", "LVM2_member": "lvm", "crypto_LUKS": "luks", "zfs_member": "zfs", "btrfs": "btrfs",
	"ceph_bluestore": "ceph", "bcache": "bcache",
}

// arrays groups the devices into the arrays that they are members of.
func (st *storageInfo) arrays() []fleet.Array {
	var all []fleet.Array
	var visit func(b blockDevice)
	visit = func(b blockDevice) {
		for signature := range strings.SplitSeq(st.fsType(b), "+") {
			if kind := arrayKinds[signature]; kind != "" {
				all = st.addArrayMember(all, b, kind)
			}
		}
		for _, c := range b.Children {
			visit(c)
		}
	}
	for _, b := range st.tree {
		visit(b)
	}
	for i := range all {
		st.countMissingMembers(&all[i])
	}
	return all
}

// addArrayMember adds b to its array in all. A stacked array, such as LUKS on md, gets its own entry, whose members are resolved
// down to partitions.
func (st *storageInfo) addArrayMember(all []fleet.Array, b blockDevice, kind string) []fleet.Array {
	a := fleet.Array{Kind: kind, Name: cmp.Or(b.Label, st.blkid[b.Name]["LABEL"]), ID: cmp.Or(b.UUID, st.blkid[b.Name]["UUID"])}
	if pv := st.pvs[b.Name]; kind == "lvm" && len(pv) > 1 {
		a.Name, a.ID = pv[0], pv[1]
		if strings.HasPrefix(a.Name, "ceph-") {
			a.Kind = "ceph"
		}
		if len(pv) > 2 {
			a.Missing, _ = strconv.Atoi(pv[2])
		}
	}

	for _, c := range b.Children {
		if c.Type == "part" {
			continue
		}
		a.Active = true
		if kind == "md" {
			a.Name, a.Level = c.Name, c.Type
		}
		if kind == "luks" {
			a.Name = c.Name
		}
	}

	a.Active = a.Active || b.Mounted != ""
	a.Members = st.underlyingDevices(b.Name)
	i := slices.IndexFunc(all, func(o fleet.Array) bool { return o.Kind == a.Kind && o.ID == a.ID && a.ID != "" })
	if i < 0 {
		return append(all, a)
	}

	for _, m := range a.Members {
		if !slices.Contains(all[i].Members, m) {
			all[i].Members = append(all[i].Members, m)
		}
	}

	if a.Active {
		all[i].Active, all[i].Name, all[i].Level = true, a.Name, a.Level
	}
	return all
}

// underlyingDevices returns the partitions and disks that a device is, or is built on.
func (st *storageInfo) underlyingDevices(name string) []string {
	var out []string
	var visit func(b blockDevice, base string)
	visit = func(b blockDevice, base string) {
		if b.Type == "disk" || b.Type == "part" || base == "" {
			base = b.Name
		}
		if b.Name == name && !slices.Contains(out, base) {
			out = append(out, base)
		}
		for _, c := range b.Children {
			visit(c, base)
		}
	}
	for _, b := range st.tree {
		visit(b, "")
	}
	return out
}

// countMissingMembers sets Missing, and Level if it is unknown, for an md array.
func (st *storageInfo) countMissingMembers(a *fleet.Array) {
	md := st.mdadm[normalizeUUID(a.ID)]
	if a.Kind != "md" || md == nil {
		return
	}
	a.Level = cmp.Or(a.Level, md["level"])
	if n, err := strconv.Atoi(md["num-devices"]); err == nil {
		a.Missing = max(0, n-len(a.Members))
	}
}

// normalizeUUID keeps only the hex digits of a UUID, in lower case.
func normalizeUUID(uuid string) string {
	return strings.Map(func(r rune) rune {
		if strings.ContainsRune("0123456789abcdef", r) {
			return r
		}
		return -1
	}, strings.ToLower(uuid))
}

// parseMdadm parses lines such as "ARRAY /dev/md/0 level=raid1 metadata=1.2 num-devices=2 UUID=… name=…", keyed by UUID.
func parseMdadm(text string) map[string]map[string]string {
	all := map[string]map[string]string{}
	for line := range strings.Lines(text) {
		words := strings.Fields(line)
		if len(words) < 2 || words[0] != "ARRAY" {
			continue
		}
		fields := map[string]string{}
		for _, w := range words[1:] {
			if name, value, ok := strings.Cut(w, "="); ok {
				fields[name] = value
			}
		}
		all[normalizeUUID(fields["UUID"])] = fields
	}
	return all
}

// parsePVs parses LVM physical volumes from lines such as "/dev/sda2|vg0|UUID|0", keyed by device.
func parsePVs(text string) map[string][]string {
	all := map[string][]string{}
	for line := range strings.Lines(text) {
		words := strings.Split(strings.TrimSpace(line), "|")
		if len(words) > 2 && words[1] != "" {
			all[strings.TrimPrefix(words[0], "/dev/")] = words[1:]
		}
	}
	return all
}
