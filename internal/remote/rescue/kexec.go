package rescue

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/siderolabs/talos/pkg/machinery/constants"
	"github.com/siderolabs/talos/pkg/machinery/meta"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

// Kernel is a Talos kernel that is started from the rescue system by kexec, and then installs itself on a disk.
type Kernel struct {
	Token        string     // the operation's ID; makes loading idempotent and excludes other writers
	Disk         fleet.Disk // the disk to wipe, because an older Talos on it would take precedence
	URL          string     // of the kernel
	InitramfsURL string
	CommandLine  string // see BuildCommandLine; contains a one-time code
}

// exitKexec is an exit code of load-kernel.sh and kexec.sh. Their other codes are shared with write-image.sh.
const exitKexec = 70

// maxCommandLine is the longest command line that a kernel accepts: COMMAND_LINE_SIZE of x86 and arm64, less the terminator.
const maxCommandLine = 2047

// metaArgPrefix begins the kernel argument that passes META values to a Talos without a META partition. Talos uses them at once,
// and its installer writes them to the disk. Source: talos ReloadMeta in v1alpha1_sequencer_tasks.go, cmd/installer
// setFlagsFromEnvironment; pkg/imager does the same for PXE and ISO images.
const metaArgPrefix = constants.KernelParamEnvironment + "=" + constants.MetaValuesEnvVar + "="

// BuildCommandLine returns the schematic's kernel command line with talos.config set to configURL, or removed if that is empty
// because the config will be pushed. It also adds the META values, since the machine has no META partition yet.
func BuildCommandLine(schematicArgs, configURL string, values Meta) (string, error) {
	if configURL != "" {
		configURL = "talos.config=" + configURL
		if err := checkConfigArgument(configURL); err != nil {
			return "", err
		}
	}

	var args []string
	all := Meta{}
	for arg := range strings.FieldsSeq(schematicArgs) {
		encoded, isMeta := strings.CutPrefix(arg, metaArgPrefix)
		switch {
		case isMeta: // the schematic's customization.meta
			given, err := meta.DecodeValues(encoded)
			if err != nil {
				return "", fleet.Errorf(fleet.Unavailable, "kernel command line of the schematic: %w", err)
			}
			for _, v := range given {
				all[v.Key] = v.Value
			}
		case !strings.HasPrefix(arg, "talos.config="): // drop the schematic's: Talos uses the first one
			args = append(args, arg)
		}
	}

	for key, value := range values {
		all[key] = value
	}
	if configURL != "" {
		args = append(args, configURL)
	}

	if len(all) > 0 {
		text, err := encodeMeta(all)
		if err != nil {
			return "", err
		}
		args = append(args, metaArgPrefix+text)
	}

	line := strings.Join(args, " ")
	if len(line) > maxCommandLine {
		return "", fleet.Errorf(fleet.Refused, "the kernel command line would be %d bytes; the limit is %d", len(line), maxCommandLine).
			WithHint("install from the disk image: --boot image")
	}
	return line, nil
}

// encodeMeta encodes values as Talos' imager does.
func encodeMeta(values Meta) (string, error) {
	var all meta.Values
	for _, key := range sortedKeys(values) {
		if strings.Contains(values[key], ";") { // the separator between values
			return "", fleet.Errorf(fleet.Refused, "META value %#x contains a semicolon, which the kernel command line cannot carry", key).
				WithHint("install from the disk image: --boot image")
		}
		all = append(all, meta.Value{Key: key, Value: values[key]})
	}
	return all.Encode(true), nil
}

// LoadKernel starts a detached job that downloads and loads a kernel and wipes its disk. It is idempotent for one token, and
// returns fleet.Conflict if another operation is writing on this machine. WriteStatus reports its phases: starting, checking,
// downloading, loading, wiping, loaded.
func (s *Session) LoadKernel(ctx context.Context, k Kernel) error {
	if err := s.uploadScript(ctx, "load-kernel.sh"); err != nil {
		return err
	}
	if err := s.writeFile(ctx, "cmdline."+k.Token, []byte(k.CommandLine)); err != nil {
		return s.wrapNoSpaceError(err)
	}
	return s.startDetached(ctx, "load-kernel.sh", k.Token, "/dev/"+k.Disk.Name, k.URL, k.InitramfsURL)
}

// IsUnstartable reports whether st shows that the machine is unable to start this kernel, so that a retry is pointless.
func (k Kernel) IsUnstartable(st WriteStatus) bool {
	return st.Exit == exitKexec || st.Exit == exitMemory
}

// LoadError returns why loading failed, or nil if it succeeded or is still running.
func (k Kernel) LoadError(st WriteStatus) error {
	lastLine := strings.NewReplacer(k.URL, fleet.RedactURL(k.URL), k.InitramfsURL, fleet.RedactURL(k.InitramfsURL)).Replace(st.Log[strings.LastIndex(st.Log, "\n")+1:])
	switch {
	case st.Exit == 0 || st.Running:
		return nil
	case st.Exit < 0:
		return fleet.Errorf(fleet.Unavailable, "loading %s was killed while %s", fleet.RedactURL(k.URL), st.Phase).
			WithCause(fleet.Cause{Code: fleet.CodeRescueLost}).
			WithHint("it was stopped manually or ran out of memory: check dmesg in the rescue system, then retry the operation")
	case lastLine == "":
		lastLine = fmt.Sprintf("loading %s failed while %s: exit status %d", fleet.RedactURL(k.URL), st.Phase, st.Exit)
	}
	switch st.Exit {
	case exitKexec, exitMemory:
		return fleet.Errorf(fleet.Refused, "%s", lastLine).WithCause(fleet.Cause{Code: fleet.CodeKernel}).WithHint("install from the disk image: --boot image")
	case exitNoImage:
		return fleet.Errorf(fleet.Unavailable, "%s", lastLine).WithCause(fleet.Cause{Code: fleet.CodeImageUnreachable}).WithHint("check that the server can reach it; then retry the operation")
	}
	if known, ok := exitFailures[st.Exit]; ok {
		return fleet.Errorf(known.kind, "%s", lastLine).WithCause(fleet.Cause{Code: known.code, Disks: []fleet.Disk{k.Disk}}).WithHint("%s", known.hint)
	}
	return fleet.Errorf(fleet.Refused, "%s", lastLine).WithCause(fleet.Cause{Code: fleet.CodeKernel}).WithHint("the log is in %s/log in the rescue system; retry the operation", workDir)
}

// StartKernel runs the kernel that was loaded for token. It starts after a short delay, so that the connection can close first.
func (s *Session) StartKernel(ctx context.Context, token string) error {
	_, err := s.runScript(ctx, "kexec.sh", token)
	exit := &ExitError{}
	if errors.As(err, &exit) && exit.Code == exitKexec {
		return fleet.Errorf(fleet.Refused, "server %s has no kernel loaded for this operation", s.server).
			WithCause(fleet.Cause{Code: fleet.CodeRescueLost}).WithHint("it has rebooted: retry the operation")
	}
	return err
}
