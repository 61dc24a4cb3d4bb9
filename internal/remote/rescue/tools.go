package rescue

// Tools lists the programs that our scripts run and that a rescue system may lack; Facts reports the missing ones. Coreutils are
// assumed, because the script that checks for them could not run otherwise. Package verdict decides which of them an install
// needs.
var Tools = []string{
	"curl", "flock", "setsid", "lsblk", "wipefs", "blockdev", "sgdisk", "sfdisk", "mount", "umount", "cmp", "base64", "sha256sum",
	"zstd", "xz", "gzip", "swapoff", "mdadm", "dmsetup", "cryptsetup", "efibootmgr", "kexec", "perl",
}
