package rescuehost

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/spf13/pflag"
)

// tool is a program of the system. An error other than an *exitError makes it exit with status 1.
type tool func(c *call) error

func allTools() map[string]tool {
	return map[string]tool{
		"bash": runBash, "flock": runFlock, "nohup": runDetached, "setsid": runDetached, "sleep": runSleep, "timeout": runTimeout, "which": runWhich,

		"basename": runBasename, "cp": runCp, "df": runDf, "dirname": runDirname, "ls": runLs, "mkdir": runMkdir, "mktemp": runMktemp,
		"mv": runMv, "rm": runRm, "rmdir": runRmdir,

		"cat": runCat, "cut": runCut, "grep": runGrep, "head": runHead, "sed": runSed, "sort": runSort, "tac": runTac, "tail": runTail,
		"tee": runTee, "tr": runTr,

		"base64": runBase64, "cksum": runCksum, "cmp": runCmp, "curl": runCurl, "dd": runDd, "gzip": runGzip, "od": runOd,
		"sha256sum": runSha256sum, "xz": runXz, "zstd": runZstd,

		"blkid": runBlkid, "blockdev": runBlockdev, "fallocate": runFallocate, "lsblk": runLsblk, "sfdisk": runSfdisk, "sgdisk": runSgdisk,
		"udevadm": runUdevadm, "wipefs": runWipefs,

		"cryptsetup": runCryptsetup, "dmsetup": runDmsetup, "mdadm": runMdadm, "pvs": runPvs, "swapoff": runSwapoff, "vgchange": runVgchange,

		"mount": runMount, "mountpoint": runMountpoint, "sync": runSync, "umount": runUmount,

		"date": runDate, "dmesg": runDmesg, "dmidecode": runDmidecode, "efibootmgr": runEfibootmgr, "hostname": runHostname, "id": runID,
		"ip": runIP, "kexec": runKexec, "lscpu": runLscpu, "nvme": runNvme, "reboot": runReboot, "smartctl": runSmartctl, "uname": runUname,
	}
}

// Exit statuses of a process that a signal ended.
const (
	statusKilled     = 128 + 9
	statusBrokenPipe = 128 + 13
)

// exitError ends a tool with a status, and with a message on stderr unless that is empty.
type exitError struct {
	status  int
	message string
}

func (e *exitError) Error() string { return e.message }

func failf(status int, format string, args ...any) error {
	return &exitError{status, fmt.Sprintf(format, args...)}
}

// exitWith returns an error that ends a tool silently with a status, or nil for 0.
func exitWith(status int) error {
	if status == 0 {
		return nil
	}
	return &exitError{status: status}
}

// fileError returns an error as GNU tools print it: "name: No such file or directory".
func fileError(status int, name string, err error) error {
	return failf(status, "%s: %s", name, strerror(err))
}

// strerror returns an error's text as the C library words it.
func strerror(err error) string {
	errno, ok := errors.AsType[syscall.Errno](err)
	if !ok {
		return err.Error()
	}
	text := errno.Error()
	return strings.ToUpper(text[:1]) + text[1:]
}

// call is one run of a tool.
type call struct {
	ctx            context.Context
	host           *Host
	session        *session
	process        *process // of the calling shell or job
	name           string
	args           []string // without the name
	env            []string
	dir            string
	stdin          io.Reader
	stdout, stderr io.Writer
}

// run runs a command line with the environment and streams of c, and returns its exit status.
func (c call) run(command []string) int {
	c.name, c.args = command[0], command[1:]
	run, ok := c.host.tools[c.name]
	if !ok {
		fmt.Fprintf(c.stderr, "bash: line 1: %s: command not found\n", c.name)
		return 127
	}
	if c.readsHungDisk() {
		<-c.ctx.Done()
		return statusKilled
	}

	defer c.interruptPipesOnCancel()()
	err := run(&c)
	switch {
	case err == nil:
		return 0
	case c.ctx.Err() != nil:
		return statusKilled
	case isBrokenPipe(err):
		return statusBrokenPipe
	}
	return c.printError(err)
}

// printError prints an error, and returns its exit status.
func (c *call) printError(err error) int {
	if message := strerror(err); message != "" {
		fmt.Fprintf(c.stderr, "%s: %s\n", c.name, message)
	}
	if exit, ok := errors.AsType[*exitError](err); ok {
		return exit.status
	}
	return 1
}

// isBrokenPipe reports whether a write failed because its reader is gone. A closed SSH channel returns io.EOF.
func isBrokenPipe(err error) bool {
	return errors.Is(err, syscall.EPIPE) || errors.Is(err, os.ErrClosed) || errors.Is(err, io.EOF)
}

// interruptPipesOnCancel makes blocked reads and writes return when the call's context ends. The returned function makes
// the pipes usable again for later commands.
func (c *call) interruptPipesOnCancel() (restore func()) {
	setDeadline := func(t time.Time) {
		if f, ok := c.stdin.(*os.File); ok {
			_ = f.SetReadDeadline(t)
		}
		if f, ok := c.stdout.(*os.File); ok {
			_ = f.SetWriteDeadline(t)
		}
	}
	interrupted := make(chan struct{})
	stop := context.AfterFunc(c.ctx, func() {
		setDeadline(time.Unix(1, 0))
		close(interrupted)
	})
	return func() {
		if !stop() {
			<-interrupted
			setDeadline(time.Time{})
		}
	}
}

// readsHungDisk reports whether the command would read the disk that the fault HangingDisk names.
func (c *call) readsHungDisk() bool {
	hung := c.host.machine.CurrentFaults().HangingDisk
	if hung == "" {
		return false
	}
	args := strings.Join(c.args, " ")
	named := strings.Contains(args, "/dev/"+hung)
	switch c.name {
	case "mdadm": // reads all disks unless it is given some
		return named || !strings.Contains(args, "/dev/")
	case "pvs": // reads all disks unless it is given a filter
		return named || !slices.Contains(c.args, "--config")
	case "blkid", "wipefs", "head", "dd", "mount":
		return named
	}
	return false
}

func (c *call) printf(format string, args ...any) error {
	_, err := fmt.Fprintf(c.stdout, format, args...)
	return err
}

// unsupported returns the error for arguments that the simulated tool does not implement.
func (c *call) unsupported() error {
	return failf(2, "not simulated with these arguments: %s", strings.Join(c.args, " "))
}

// argsMatch reports whether the arguments are the words of form. It serves tools that are called in a few fixed forms.
// A "*" stands for one operand, and a final "..." for any number of them. No operand may look like an option.
func (c *call) argsMatch(form string) bool {
	words := strings.Fields(form)
	if n := len(words) - 1; n >= 0 && words[n] == "..." {
		words = append(words[:n], slices.Repeat([]string{"*"}, max(0, len(c.args)-n))...)
	}
	return slices.EqualFunc(words, c.args, func(word, arg string) bool {
		if word == "*" {
			return arg == "-" || !strings.HasPrefix(arg, "-")
		}
		return word == arg
	})
}

// newFlags returns a flag set for a tool whose options are combined freely.
func newFlags() *pflag.FlagSet {
	flags := pflag.NewFlagSet("", pflag.ContinueOnError)
	flags.SetOutput(io.Discard)
	return flags
}
