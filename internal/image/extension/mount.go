package extension

import (
	"slices"
	"strconv"
	"strings"
	"time"

	"go.yaml.in/yaml/v4"

	"github.com/talos-manager/talos-manager/internal/base/yamlnode"
	"github.com/talos-manager/talos-manager/internal/fleet"
)

// checkMount checks an OCI runtime mount as Talos reads it. Talos' YAML decoder ignores JSON tags, so uidmappings and
// gidmappings are all lowercase.
func (d *document) checkMount(n *yaml.Node, fieldPath string) {
	mapping := d.listCheck(d.checkIDMapping)
	fields := d.checkMapping(
		n, fieldPath,
		field{"source", d.stringCheck(acceptAnyString)},
		field{"destination", d.checkAbsolutePath},
		field{"type", d.stringCheck(d.checkMountType)},
		field{"options", d.listCheck(d.stringCheck(d.checkMountOption))},
		field{"uidmappings", mapping},
		field{"gidmappings", mapping},
	)
	if fields == nil {
		return
	}
	d.requireField(n, fields, fieldPath, "destination", "set the container path: destination: /PATH")
	d.requireField(n, fields, fieldPath, "source", "set a host path: source: /var/lib/NAME; for a tmpfs, /run")
	d.checkMountSource(fields["source"], fieldPath)
	d.checkBindOption(n, fields, fieldPath)
	destination := fields["destination"]
	if destination == nil {
		return
	}
	if dir := yamlnode.Resolve(destination).Value; dir != "" && strings.Trim(dir, "/") == "" {
		d.addError(destination, fleet.JoinFieldPath(fieldPath, "destination"), "mount it in a subdirectory", "it would hide the container's whole root file system")
	}
}

func (d *document) checkIDMapping(n *yaml.Node, fieldPath string) {
	number := func(n *yaml.Node, fieldPath string) {
		var v uint32
		if n = yamlnode.Resolve(n); n.Decode(&v) != nil {
			d.addError(n, fieldPath, "use a non-negative integer", "%s is not a user or group ID", describeValue(n))
		}
	}
	d.checkMapping(n, fieldPath, field{"containerid", number}, field{"hostid", number}, field{"size", number})
}

func (d *document) checkMountType(n *yaml.Node, fieldPath, text string) {
	known := []string{"bind", "tmpfs", "proc", "sysfs", "devpts", "mqueue", "cgroup", "cgroup2", "overlay", "none"}
	if text == "" || slices.Contains(known, text) {
		return
	}
	hint := "types are " + strings.Join(known, ", ")
	if similar := fleet.SimilarWords(text, known); len(similar) > 0 {
		hint = "use " + similar[0]
	}
	d.addWarning(n, fieldPath, hint, "%q is an unusual mount type for containers", text)
}

// mountOptions returns the options that runc knows (libcontainer/specconv). runc passes others to the file system, which usually
// rejects them.
func mountOptions() []string {
	all := []string{
		"async", "atime", "bind", "defaults", "dev", "diratime", "dirsync", "exec", "iversion", "lazytime", "loud", "mand",
		"noatime", "nodev", "nodiratime", "noexec", "noiversion", "nolazytime", "nomand", "norelatime", "nostrictatime",
		"nosuid", "nosymfollow", "private", "rbind", "relatime", "remount", "ro", "rw", "shared", "silent", "slave",
		"strictatime", "suid", "symfollow", "sync", "unbindable", "tmpcopyup", "idmap", "ridmap",
	}
	for _, recursive := range []string{
		"private", "shared", "slave", "unbindable", "ro", "rw", "suid", "nosuid", "dev", "nodev", "exec", "noexec", "atime",
		"noatime", "diratime", "nodiratime", "relatime", "norelatime", "strictatime", "nostrictatime", "symfollow", "nosymfollow",
	} {
		all = append(all, "r"+recursive)
	}
	return all
}

func (d *document) checkMountOption(n *yaml.Node, fieldPath, text string) {
	if strings.Contains(text, ",") {
		d.addError(n, fieldPath, "list each option separately: ["+strings.Join(strings.Split(text, ","), ", ")+"]", "%q combines several options", text)
		return
	}
	if slices.Contains(mountOptions(), text) || strings.Contains(text, "=") {
		return
	}
	hint := "common options are bind, rbind, ro, rw, rshared, rslave"
	if similar := fleet.SimilarWords(text, mountOptions()); len(similar) > 0 {
		hint = "use " + strings.Join(similar, " or ")
	}
	d.addWarning(n, fieldPath, hint, "unknown mount option %q", text)
}

// checkMountSource checks the source of a mount. Talos creates a missing source as a directory, whatever the mount type, and
// does not start the service if that fails.
func (d *document) checkMountSource(n *yaml.Node, fieldPath string) {
	if n == nil || yamlnode.Resolve(n).Kind != yaml.ScalarNode || yamlnode.Resolve(n).Value == "" {
		return
	}
	n, fieldPath = yamlnode.Resolve(n), fleet.JoinFieldPath(fieldPath, "source")
	if !strings.HasPrefix(n.Value, "/") {
		d.addError(n, fieldPath, "use an absolute host path; for a tmpfs, /run",
			"%q is not an absolute path; Talos creates it as a host directory for every mount type", n.Value)
		return
	}
	top, _, _ := strings.Cut(strings.TrimPrefix(n.Value, "/"), "/")
	if !slices.Contains([]string{"bin", "boot", "dev", "etc", "lib", "lib64", "opt", "proc", "root", "run", "sbin", "sys", "system", "tmp", "usr", "var", ""}, top) {
		d.addWarning(n, fieldPath, "use a path under /var (persistent) or /run (temporary): "+strconv.Quote("/var"+n.Value),
			"Talos has no /%s and cannot create it, because its root file system is read-only", top)
	}
}

// checkBindOption checks that a bind mount has the option bind or rbind. The type alone is not enough, because runc only looks
// at the options.
func (d *document) checkBindOption(n *yaml.Node, fields map[string]*yaml.Node, fieldPath string) {
	var kind string
	if t := fields["type"]; t != nil {
		kind = yamlnode.Resolve(t).Value
	}
	bound := false
	if o := fields["options"]; o != nil {
		for _, option := range yamlnode.Resolve(o).Content {
			bound = bound || slices.Contains([]string{"bind", "rbind"}, yamlnode.Resolve(option).Value)
		}
	}
	if kind == "bind" && !bound {
		d.addError(n, fleet.JoinFieldPath(fieldPath, "options"), "add bind, or rbind to include submounts", "the mount fails without bind or rbind")
	}
	if kind == "" && !bound {
		d.addError(n, fleet.JoinFieldPath(fieldPath, "type"), "set type: bind and options: [bind], or [rbind] to include submounts", "missing required field")
	}
}

// checkDuration checks for a positive duration. Talos rejects a number without a unit.
func (d *document) checkDuration(n *yaml.Node, fieldPath string) {
	d.stringCheck(func(n *yaml.Node, fieldPath, text string) {
		t, err := time.ParseDuration(text)
		switch {
		case err != nil:
			hint := "use a duration like 30s or 2m"
			if _, err := strconv.Atoi(text); err == nil {
				hint = "use " + text + "s"
			}
			d.addError(n, fieldPath, hint, "%q is not a duration with a unit", text)
		case t <= 0:
			d.addError(n, fieldPath, "use a duration like 30s or 2m", "%s is not a positive duration", text)
		}
	})(n, fieldPath)
}
