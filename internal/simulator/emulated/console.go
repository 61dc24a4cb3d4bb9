package emulated

import (
	"context"
	"fmt"
	"io"
	"regexp"
	"strings"
	"sync"
)

// Console records a machine's serial output across all boots.
type Console struct {
	mu      sync.Mutex
	text    strings.Builder
	cursor  int           // where Await continues
	changed chan struct{} // closed on the next write
}

func newConsole() *Console { return &Console{changed: make(chan struct{})} }

func (c *Console) Write(p []byte) (int, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.text.Write(p)
	close(c.changed)
	c.changed = make(chan struct{})
	return len(p), nil
}

// menuSkipper forwards serial output to the console and presses Enter to skip the boot menu's countdown.
type menuSkipper struct {
	console *Console
	stdin   io.WriteCloser
	recent  string
	pressed bool
}

func (s *menuSkipper) Write(p []byte) (int, error) {
	if !s.pressed {
		s.recent = s.recent[max(0, len(s.recent)-len(countdown.String())):] + string(p)
		if s.pressed = countdown.MatchString(s.recent); s.pressed {
			_, _ = s.stdin.Write([]byte("\r")) // fails only if the machine is already off
		}
	}
	return s.console.Write(p)
}

// countdown matches the text below the menus of systemd-boot and GRUB. GRUB keeps the processor busy while it waits.
var countdown = regexp.MustCompile(`Boot in |executed automatically in `)

// controlSequences matches the terminal escape sequences and control characters in firmware output.
var controlSequences = regexp.MustCompile(`\x1b(\[[0-9;?=]*[A-Za-z]|[()][A-Za-z0-9]|[A-Za-z])|[\x00-\x08\x0b-\x1f]`)

// String returns all output without terminal control sequences.
func (c *Console) String() string {
	c.mu.Lock()
	defer c.mu.Unlock()
	return controlSequences.ReplaceAllString(c.text.String(), "")
}

// Await waits for a complete line that contains text and returns it. Each call continues after the line that the previous call found.
func (c *Console) Await(ctx context.Context, text string) (string, error) {
	for {
		line, changed := c.nextLineWith(text)
		if line != "" {
			return line, nil
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return "", fmt.Errorf("the console never said %q: %w", text, context.Cause(ctx))
		}
	}
}

func (c *Console) nextLineWith(text string) (string, <-chan struct{}) {
	c.mu.Lock()
	defer c.mu.Unlock()
	rest := c.text.String()[c.cursor:]
	for line := range strings.Lines(rest) {
		if !strings.HasSuffix(line, "\n") {
			break
		}
		clean := strings.TrimSpace(controlSequences.ReplaceAllString(line, ""))
		c.cursor += len(line)
		if strings.Contains(clean, text) {
			return clean, nil
		}
	}
	return "", c.changed
}

// tail returns the last lines of output, for a test's log.
func (c *Console) tail(n int) string {
	all := strings.Split(c.String(), "\n")
	return strings.Join(all[max(0, len(all)-n):], "\n")
}
