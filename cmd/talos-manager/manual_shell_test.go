package main

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/creack/pty"

	"github.com/talos-manager/talos-manager/internal/base/tier"
)

// readerPrograms lists the programs that a page may call besides talos-manager. scripts/setup.sh installs the uncommon ones.
var readerPrograms = strings.Fields(`age age-keygen curl jq kubectl ssh ssh-keygen
	awk base64 bash cat chmod cp cut date diff env grep gzip head ls mkdir mv rm sed sh sleep sort tail tar tee touch tr wc xargs`)

// shell is an interactive bash on a pseudo-terminal, with an empty home as its working directory.
type shell struct {
	t        *testing.T
	home     string
	answers  []answer
	terminal *os.File
	output   chan string // closed when bash ends
}

// answer is the reader's reply to a question. Both fields see what the command has printed since the last reply.
type answer struct {
	question *regexp.Regexp // should end with $, so that it matches only when the program waits
	reply    func(screen string) string
}

func fixedAnswer(question, reply string) answer {
	return answer{regexp.MustCompile(question), func(string) string { return reply }}
}

// Bash prints startMark before it runs a command, and its exit code as the prompt.
const startMark = "<<start>>"

var (
	promptPattern       = regexp.MustCompile(`<<exit (\d+)>>`)
	invisiblePattern    = regexp.MustCompile(`[^\n]*\r\x1b\[2?K|\x1b\[[0-9;?]*[A-Za-z]|\r`) // erased lines, and control sequences
	openQuestionPattern = regexp.MustCompile(`[:?\]] $`)
)

// startShell starts a shell with env added to a minimal environment. It runs as the same user as a demo, and answers "y" to
// yes-or-no questions.
func startShell(t *testing.T, env ...string) *shell {
	t.Helper()
	sh := &shell{t: t, home: t.TempDir(), output: make(chan string), answers: []answer{fixedAnswer(`(?i)\[y/n\] $`, "y")}}
	cmd := exec.Command("bash", "--norc", "--noprofile", "--noediting", "-o", "pipefail", "-i")
	cmd.Dir = sh.home
	cmd.Env = slices.Concat([]string{
		"HOME=" + sh.home, "PATH=" + linkReaderPrograms(t), "TERM=xterm", "LANG=C.UTF-8", "HISTFILE=", gcSetting(),
		"PS0=" + startMark, "PS1=<<exit $?>>", "PS2=",
	}, startRefusingProxy(t), env)
	dropPrivileges(t, cmd, sh.home)

	var err error
	if sh.terminal, err = pty.StartWithSize(cmd, &pty.Winsize{Rows: 50, Cols: 150}); err != nil {
		t.Fatal(err)
	}
	go sh.readTerminal()
	t.Cleanup(func() {
		cmd.Process.Signal(syscall.SIGHUP) //nolint:errcheck // bash passes it on to its jobs, unless it has ended
		sh.terminal.Close()
		cmd.Wait() //nolint:errcheck // it ends by the signal
	})

	if screen, _, err := sh.waitForPrompt(); err != nil {
		t.Fatalf("bash: %v\n%s", err, screen)
	}
	return sh
}

// linkReaderPrograms returns a directory with talos-manager and the installed readerPrograms.
func linkReaderPrograms(t *testing.T) string {
	t.Helper()
	dir, paths := t.TempDir(), []string{binaryPath(t)}
	for _, name := range readerPrograms {
		if path, err := exec.LookPath(name); err == nil {
			paths = append(paths, path)
		}
	}
	for _, path := range paths {
		if err := os.Symlink(path, filepath.Join(dir, filepath.Base(path))); err != nil {
			t.Fatal(err)
		}
	}
	return dir
}

func (sh *shell) readTerminal() {
	defer close(sh.output)
	for buffer := make([]byte, 32<<10); ; {
		n, err := sh.terminal.Read(buffer)
		if err != nil {
			return
		}
		select {
		case sh.output <- string(buffer[:n]):
		case <-sh.t.Context().Done():
			return
		}
	}
}

// run types a command, answers its questions, and returns its output. It ends the test unless the exit code is the expected one.
func (sh *shell) run(c pageCommand) string {
	sh.t.Helper()
	start := time.Now()
	sh.typeLine(c.text)
	screen, code, err := sh.waitForPrompt()

	const brokenPipe = 128 + int(syscall.SIGPIPE) // as in "… | head"
	if err == nil && code != c.exitCode && code != brokenPipe {
		err = fmt.Errorf("exit code %d, want %d", code, c.exitCode)
	}
	for _, name := range readerPrograms {
		if _, missing := exec.LookPath(name); missing != nil && strings.Contains(screen, name+": command not found") {
			tier.Missing(sh.t, "%v: run scripts/setup.sh", missing)
		}
	}
	if err != nil {
		sh.t.Fatalf("%s\n%s\n%v", c, screen, err)
	}
	if sh.t.Failed() { // more output would bury the cause
		sh.t.Fatalf("stopped after %s", c)
	}
	if testing.Verbose() {
		sh.t.Logf("%.1fs %s\n%s", time.Since(start).Seconds(), c, screen)
	}
	return screen
}

func (sh *shell) typeLine(text string) {
	sh.t.Helper()
	if _, err := sh.terminal.WriteString(text + "\r"); err != nil {
		sh.t.Fatal(err)
	}
}

// waitForPrompt answers questions until the command ends. It returns the output without the echo of the command.
func (sh *shell) waitForPrompt() (screen string, exitCode int, err error) {
	raw, answered := "", 0
	for deadline := time.After(waitTimeout); ; {
		var unanswered <-chan time.Time
		if openQuestionPattern.MatchString(screen[answered:]) {
			unanswered = time.After(15 * time.Second)
		}
		select {
		case part, ok := <-sh.output:
			if !ok {
				return screen, 0, errors.New("the shell ended")
			}
			raw += part
		case <-unanswered:
			return screen, 0, errors.New("the test has no answer to this question")
		case <-deadline:
			return screen, 0, fmt.Errorf("it did not end within %s", waitTimeout)
		}

		_, screen, _ = strings.Cut(raw, startMark)
		screen = invisiblePattern.ReplaceAllString(screen, "")
		if m := promptPattern.FindStringSubmatch(raw); m != nil {
			exitCode, err = strconv.Atoi(m[1])
			screen, _, _ = strings.Cut(screen, m[0])
			return screen, exitCode, err
		}
		if answered = min(answered, len(screen)); sh.answer(screen[answered:], answered > 0) {
			answered = len(screen)
		}
	}
}

// answer replies if the screen ends with a known question, and reports whether it did.
func (sh *shell) answer(screen string, afterReply bool) bool {
	if afterReply {
		_, screen, _ = strings.Cut(screen, "\n") // the echo of that reply
	}
	for _, a := range sh.answers {
		if a.question.MatchString(screen) {
			sh.typeLine(a.reply(screen))
			return true
		}
	}
	return false
}
