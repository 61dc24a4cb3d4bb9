package cli

import (
	"bytes"
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/rogpeppe/go-internal/testscript"
	"golang.org/x/sys/unix"
)

// cmdTypeAtTerminal implements "types WANT KEYS [then WANT KEYS]… COMMAND…". It runs a command on a pseudo-terminal, types the keys
// once their WANT appears, and prints the terminal's output and "exit CODE". In KEYS, \r is Enter, \x03 Ctrl-C and \x04 Ctrl-D.
func cmdTypeAtTerminal(ts *testscript.TestScript, _ bool, args []string) {
	person, tty := openPTY(ts)
	defer person.Close()
	dialog, command := [][]string{args[:2]}, args[2:]
	for ; command[0] == "then"; command = command[3:] {
		dialog = append(dialog, command[1:3])
	}
	cmd := exec.Command(lookPathInScript(ts, command[0]), command[1:]...)
	cmd.Dir = ts.MkAbs(".")

	for _, name := range []string{"PATH", "HOME", "TZ", "GORACE", "TALOS_MANAGER_URL", "TALOS_MANAGER_TOKEN", "TALOS_MANAGER_CONFIG", "HCLOUD_TOKEN", "EDITOR", "TMPDIR"} {
		cmd.Env = append(cmd.Env, name+"="+ts.Getenv(name))
	}
	cmd.Stdin, cmd.Stdout, cmd.Stderr = tty, tty, tty
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true, Setctty: true}
	ts.Check(cmd.Start())
	tty.Close()
	late := time.AfterFunc(30*time.Second, func() { cmd.Process.Kill() })
	defer late.Stop()
	var screen bytes.Buffer
	answered, part := 0, make([]byte, 4096)
	for {
		n, err := person.Read(part)
		screen.Write(part[:n])
		for len(dialog) > 0 && strings.Contains(screen.String()[answered:], dialog[0][0]) {
			keys, err := strconv.Unquote(`"` + dialog[0][1] + `"`)
			ts.Check(err)
			_, err = person.WriteString(keys)
			ts.Check(err)
			answered += strings.Index(screen.String()[answered:], dialog[0][0]) + len(dialog[0][0])
			dialog = dialog[1:]
		}
		if err != nil { // the terminal's other end is closed
			break
		}
	}

	code := 0
	if err := cmd.Wait(); err != nil {
		e, ok := errors.AsType[*exec.ExitError](err)
		if !ok {
			ts.Fatalf("%v", err)
		}
		code = e.ExitCode()
	}
	_, err := ts.Stdout().Write([]byte(strings.ReplaceAll(screen.String(), "\r\n", "\n") + "exit " + strconv.Itoa(code) + "\n"))
	ts.Check(err)
}

func lookPathInScript(ts *testscript.TestScript, name string) string {
	for _, dir := range filepath.SplitList(ts.Getenv("PATH")) {
		if _, err := os.Stat(filepath.Join(dir, name)); err == nil {
			return filepath.Join(dir, name)
		}
	}
	ts.Fatalf("there is no program %s", name)
	return ""
}

// openPTY returns the user's and the program's end of a new pseudo-terminal.
func openPTY(ts *testscript.TestScript) (user, tty *os.File) {
	user, err := os.OpenFile("/dev/ptmx", os.O_RDWR|unix.O_NOCTTY, 0)
	ts.Check(err)
	number, err := unix.IoctlGetInt(int(user.Fd()), unix.TIOCGPTN)
	ts.Check(err)
	ts.Check(unix.IoctlSetPointerInt(int(user.Fd()), unix.TIOCSPTLCK, 0))
	ts.Check(unix.IoctlSetWinsize(int(user.Fd()), unix.TIOCSWINSZ, &unix.Winsize{Row: 24, Col: 80}))
	tty, err = os.OpenFile("/dev/pts/"+strconv.Itoa(number), os.O_RDWR|unix.O_NOCTTY, 0)
	ts.Check(err)
	return user, tty
}
