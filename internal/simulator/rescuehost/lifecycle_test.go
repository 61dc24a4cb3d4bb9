package rescuehost

import (
	"bytes"
	"context"
	"errors"
	"io"
	"net/netip"
	"strings"
	"testing"
	"time"

	"golang.org/x/crypto/ssh"

	"github.com/talos-manager/talos-manager/internal/simulator/world"
)

// waitUntil polls f until it returns true.
func waitUntil(t *testing.T, what string, f func() bool) {
	t.Helper()
	for deadline := time.Now().Add(time.Minute); !f(); time.Sleep(time.Millisecond) {
		if time.Now().After(deadline) {
			t.Fatalf("never: %s", what)
		}
	}
}

func TestAPowerCutStopsEverythingAtOnce(t *testing.T) {
	r := newRig(t, Options{}, nil)
	c := r.dial()
	s, err := c.NewSession()
	if err != nil {
		t.Fatal(err)
	}

	in, _ := s.StdinPipe()
	if err := s.Start("dd of=/dev/sda bs=64k status=none & sleep 100000 & cat >/dev/nvme0n1"); err != nil {
		t.Fatal(err)
	}
	go func() { _, _ = io.Copy(in, endlessReader{}) }()
	d := r.m.Disks[0]
	waitUntil(t, "the stream is written", func() bool { return d.BytesWritten() > 1<<20 })
	done := make(chan bool)

	go func() { r.m.CutPower(); close(done) }()
	select {
	case <-done:
	case <-time.After(time.Minute):
		t.Fatal("the machine does not power off")
	}

	was := d.BytesWritten()
	var missing *ssh.ExitMissingError
	if err := s.Wait(); !errors.As(err, &missing) {
		t.Errorf("the session ended with %v", err)
	}

	if d.BytesWritten() != was {
		t.Error("a machine without power writes its disk")
	}
}

type endlessReader struct{}

func (endlessReader) Read(p []byte) (int, error) {
	for i := range p {
		p[i] = 1
	}
	return len(p), nil
}

func TestNothingSurvivesAReboot(t *testing.T) {
	r := newRig(t, Options{}, nil)
	run(t, r.dial(), "echo x >/root/left; exec 9>/run/l; flock -n 9; sleep 100000 >/dev/null 2>&1 &", nil)
	r.armRescue()
	r.m.Reset()
	script(t, r.dial(), "[ ! -e /root/left ] && flock -n /run/l true")
}

func TestASessionIsOpenWhileAJobHasItsOutput(t *testing.T) {
	r := newRig(t, Options{}, nil)
	c := r.dial()
	start := time.Now()
	out, _, status := run(t, c, "(sleep 200; echo late) & echo early", nil)
	if out != "early\nlate\n" || status != 0 || time.Since(start) < 200*time.Millisecond {
		t.Errorf("%q %d after %v", out, status, time.Since(start))
	}
	start = time.Now()
	if out, _, _ := run(t, c, "sleep 100000 >/dev/null 2>&1 & echo early", nil); out != "early\n" || time.Since(start) > time.Minute {
		t.Errorf("a job with its output elsewhere keeps the session open: %q", out)
	}
}

func TestACommandGoesOnWhenItsClientIsGone(t *testing.T) {
	r := newRig(t, Options{}, nil)
	c := r.dial()
	s, err := c.NewSession()
	if err != nil {
		t.Fatal(err)
	}
	// A shell dies only when it prints to the closed session: first the subshell, then the script.
	if err := s.Start("exec 9>/run/l; flock -n 9; cat >/tmp/in; (while sleep 0.1; do echo x; done; : >/tmp/no); : >/tmp/done; echo x; echo x; : >/tmp/no"); err != nil {
		t.Fatal(err)
	}
	c.Close()
	c = r.dial()
	waitUntil(t, "the script ends", func() bool {
		_, _, status := run(t, c, "test -e /tmp/done && flock -n /run/l true", nil)
		return status == 0
	})
	if _, _, status := run(t, c, "test -e /tmp/no", nil); status == 0 {
		t.Error("a shell continued after it printed to the closed session")
	}
}

func TestManySessionsAtOnce(t *testing.T) {
	c := newRig(t, Options{}, nil).dial()
	results := make(chan string, maxSessions)
	for range cap(results) {
		go func() {
			s, err := c.NewSession()
			if err != nil {
				results <- err.Error()
				return
			}
			out, _ := s.Output("x=$(echo a | tr a b); sleep 1; echo $x")
			results <- string(out)
		}()
	}
	for range cap(results) {
		if out := <-results; out != "b\n" {
			t.Errorf("a session says %q", out)
		}
	}
}

func TestTheOldSystemRejectsOurKey(t *testing.T) {
	w := world.New(world.Options{Speed: 1000})
	defer w.Close()
	w.BootDisk = func(m *world.Machine) world.System { return NewOldSystem(m, Options{}) }
	w.AddMachine(world.Spec{
		Number: 1, IPv4: netip.MustParseAddr("203.0.113.10"), OldSystem: true, BootTime: time.Second, Disks: []*world.Disk{{Name: "sda", SizeBytes: 1 << 30}},
	}).PowerOn()

	waitUntil(t, "the old system answers", func() bool {
		ctx, cancel := context.WithTimeout(t.Context(), 50*time.Millisecond)
		defer cancel()
		conn, err := w.Net.DialContext(ctx, "tcp", "203.0.113.10:22")
		if err != nil {
			return false
		}
		_, _, _, err = ssh.NewClientConn(conn, "x", &ssh.ClientConfig{User: "root", Auth: []ssh.AuthMethod{ssh.PublicKeys(newSigner(t))}, HostKeyCallback: ssh.InsecureIgnoreHostKey()})
		if err == nil || !strings.Contains(err.Error(), "unable to authenticate") {
			t.Errorf("login: %v", err)
		}
		return true
	})
}

func TestCurlFailsLikeCurl(t *testing.T) {
	r := newRig(t, Options{}, nil)
	r.serve(map[string][]byte{"/f": bytes.Repeat([]byte("0123456789"), 100)})
	c := r.dial()
	for _, x := range []struct {
		why, command, out string
		status            int
	}{
		{"a whole file", "curl -fsSL http://factory.sim/f | tail -c +991", "0123456789", 0},
		{"a part", "curl -s -r 10-14 http://factory.sim/f", "01234", 0},
		{"its head", "curl -sI http://factory.sim/f | tr -d '\\r' | grep -i content-length", "Content-Length: 1000\n", 0},
		{"not found", "curl -fsS -o /dev/null -w '%{http_code}' http://factory.sim/none", "404", 22},
		{"not found without -f", "curl -s -o /dev/null -w '%{http_code}' http://factory.sim/none", "404", 0},
		{"no such name", "curl -s http://nowhere.example/", "", 6},
		{"refused", "curl -s http://203.0.113.10:81/", "", 7},
		{"nobody there", "curl -s --connect-timeout 5 http://198.51.100.1/", "", 28},
		{"the rest of a file", "curl -s -C 997 http://factory.sim/f", "789", 0},
	} {
		t.Run(x.why, func(t *testing.T) {
			out, eout, status := run(t, c, x.command, nil)
			if out != x.out || status != x.status {
				t.Errorf("got %q, %d (%s)", out, status, eout)
			}
		})
	}
}

func TestWhatIsNotSimulatedFailsWithAMessage(t *testing.T) {
	c := newRig(t, Options{}, nil).dial()
	commands := []string{
		"wget http://x", "dd if=/dev/zero conv=nonsense", "sgdisk -p /dev/sda", "lsblk -o VENDOR", "mount -o bind /tmp /mnt", "date +%Y", "date -s now",
		"echo a | sed 1d", "echo a | sed s/a/b/I", "echo a | tr a-z A-Z", "echo a | od -c", "echo $$", "kill 1", "eval true", "true 3>/tmp/x", "exec >/tmp/x",
	}
	for name := range allTools() {
		commands = append(commands, name+" --nonsense")
	}
	for _, command := range commands {
		if _, eout, status := run(t, c, command, nil); status == 0 || strings.TrimSpace(eout) == "" {
			t.Errorf("%q ends with %d and says %q", command, status, eout)
		}
	}
}

// The docs and hints name these commands, or the scripts call them only when something is wrong.
func TestCommandsForTroubleshooting(t *testing.T) {
	c := rigWithImage(t).dial()
	for command, want := range map[string]string{
		"lsblk": "└─nvme0n1p4 1M",
		"lsblk --output NAME,TYPE,SIZE,UUID,MODEL,WWN --bytes --json && id -un && cat /etc/os-release": "}\nroot\nPRETTY_NAME=\"Debian",

		"dmesg":                       "sda: 7814037168 512-byte logical blocks",
		"df -h /run":                  "0% /run",
		"smartctl -H /dev/sda":        "PASSED",
		"nvme smart-log /dev/nvme0n1": "critical_warning",
		"dmidecode -s system-uuid":    "4c4c4544-0042-3510-8050-b4c04f384833",
		"lscpu":                       "Model name:",
		"vgchange -ay && echo ok":     "ok",
		"dmsetup remove /dev/x 2>&1":  "No such device",
		"cryptsetup close x 2>&1":     "not active",
		"swapoff /dev/sda 2>&1":       "Invalid argument",
	} {
		if out, eout, _ := run(t, c, command, nil); !strings.Contains(out, want) {
			t.Errorf("%s: no %q in\n%s%s", command, want, out, eout)
		}
	}
}

func TestATerminalGetsAPrompt(t *testing.T) {
	c := newRig(t, Options{}, nil).dial()
	s, err := c.NewSession()
	if err != nil {
		t.Fatal(err)
	}

	var out bytes.Buffer
	s.Stdout = &out
	s.Stdin = strings.NewReader("cd /tmp\rfor i in 1 2; do\recho n$i\rdone\rexit 3\r")
	if err := s.RequestPty("xterm", 24, 80, nil); err != nil {
		t.Fatal(err)
	}

	if err := s.Shell(); err != nil {
		t.Fatal(err)
	}
	var exit *ssh.ExitError
	if err := s.Wait(); !errors.As(err, &exit) || exit.ExitStatus() != 3 {
		t.Errorf("the shell ended with %v", err)
	}

	for _, want := range []string{"Welcome to the Hetzner Rescue System", "root@rescue ~ # ", "root@rescue /tmp # ", "n1\r\nn2\r\n"} {
		if !strings.Contains(out.String(), want) {
			t.Errorf("no %q in\n%s", want, out.String())
		}
	}
}

func TestAShellWithoutATerminalRunsItsInput(t *testing.T) {
	c := newRig(t, Options{}, nil).dial()
	s, err := c.NewSession()
	if err != nil {
		t.Fatal(err)
	}
	var out bytes.Buffer
	s.Stdout, s.Stdin = &out, strings.NewReader("x=1\nif [ $x = 1 ]; then\n  echo one\nfi\nfalse\n")
	if err := s.Shell(); err != nil {
		t.Fatal(err)
	}
	var exit *ssh.ExitError
	if err := s.Wait(); !errors.As(err, &exit) || exit.ExitStatus() != 1 || out.String() != "one\n" {
		t.Errorf("%q, %v", out.String(), err)
	}
}

func TestWWNsAppearLate(t *testing.T) {
	c := newRig(t, Options{WWNDelay: 2000 * time.Second}, nil).dial()
	const command = "lsblk -nro WWN /dev/sda; cat /sys/block/sda/device/wwid"
	if out, _, _ := run(t, c, command, nil); out != "\n" {
		t.Errorf("at first: %q", out)
	}
	waitUntil(t, "the WWN appears", func() bool {
		out, _, _ := run(t, c, command, nil)
		return out == "0x5000c500a1b2c3d4\nnaa.5000c500a1b2c3d4\n"
	})
}
