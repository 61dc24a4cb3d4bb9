package hetzner_test

import (
	"context"
	"encoding/json"
	"slices"
	"strings"
	"testing"
	"time"

	"golang.org/x/crypto/ssh"

	"github.com/talos-manager/talos-manager/internal/simulator/hetzner"
	"github.com/talos-manager/talos-manager/internal/simulator/world"
)

func TestRobotRescueLifeCycle(t *testing.T) {
	w := newWorld(t)
	_, c := newTestRobot(t, w, hetzner.RobotOptions{})
	m := addMachines(w, world.Dedicated, user, 1)[0]
	fp, public := c.addKey()
	m.PowerOn()
	eventually(t, "the installed system", func() bool { return m.System() != nil })

	c.mustFail(404, "NOT_FOUND", "GET", "/boot/321/rescue/last")
	var active struct{ Rescue struct{ Password string } }
	if err := json.Unmarshal(c.mustSucceed("POST", "/boot/321/rescue", "os=linux", "authorized_key[]="+fp).body, &active); err != nil || active.Rescue.Password == "" {
		t.Fatal(active, err)
	}
	checkShape(t, "robot/rescue-active.json", c.mustSucceed("GET", "/boot/321/rescue/last").body)
	if len(c.getField("/boot/321/rescue/last", "rescue.host_key").([]any)) != 0 {
		t.Error("host keys before the boot")
	}
	before := time.Now()
	c.mustSucceed("POST", "/reset/321", "type=hw")
	eventually(t, "sshd of the rescue system", func() bool { return w.Net.Contains("203.0.113.10:22") && isSSHUp(w, "203.0.113.10:22") })

	rescue := m.System().(*fakeSystem).rescue
	if rescue.Password != active.Rescue.Password || len(rescue.Keys) != 1 || string(rescue.Keys[0].Marshal()) != string(public.Marshal()) {
		t.Errorf("the machine boots %+v", rescue)
	}
	checkShape(t, "robot/rescue-inactive.json", c.mustSucceed("GET", "/boot/321/rescue").body)
	last := c.mustSucceed("GET", "/boot/321/rescue/last").body
	checkShape(t, "robot/rescue-last.json", last)
	checkLastRescue(t, last, rescue, before)

	c.mustSucceed("POST", "/boot/321/rescue", "os=linux") // immediately again, with new host keys
	c.mustSucceed("POST", "/reset/321", "type=hw")
	eventually(t, "the second rescue system", func() bool { return len(c.getField("/boot/321/rescue/last", "rescue.host_key").([]any)) == 3 })
	if second := c.mustSucceed("GET", "/boot/321/rescue/last").body; strings.Contains(string(second), ssh.FingerprintSHA256(rescue.HostKeys[0].PublicKey())[7:]) {
		t.Error("the host keys of the first boot again")
	}
}

func isSSHUp(w *world.World, addr string) bool {
	short, cancel := context.WithTimeout(ctx, 50*time.Millisecond)
	defer cancel()
	conn, err := w.Net.DialContext(short, "tcp", addr)
	if err != nil {
		return false
	}
	conn.Close()
	return true
}

// checkLastRescue expects exactly the machine's host keys, and the boot time in Berlin time.
func checkLastRescue(t *testing.T, body []byte, rescue *world.Rescue, before time.Time) {
	t.Helper()
	var last struct {
		Rescue struct {
			HostKey []struct {
				Key struct{ Fingerprint, Type string }
			} `json:"host_key"`
			BootTime string `json:"boot_time"`
			Password *string
		}
	}
	if err := json.Unmarshal(body, &last); err != nil {
		t.Fatal(err)
	}

	var got, want []string
	for _, k := range last.Rescue.HostKey {
		got = append(got, "SHA256:"+k.Key.Fingerprint)
	}
	for _, h := range rescue.HostKeys {
		want = append(want, ssh.FingerprintSHA256(h.PublicKey()))
	}

	if !slices.Equal(got, want) || last.Rescue.HostKey[2].Key.Type != "RSA" || last.Rescue.Password != nil {
		t.Errorf("last = %s, want the keys %v", body, want)
	}
	berlin, err := time.LoadLocation("Europe/Berlin")
	if err != nil {
		t.Fatal(err)
	}

	when, err := time.ParseInLocation(time.DateTime, last.Rescue.BootTime, berlin)
	if err != nil || when.Before(before.Truncate(time.Second)) || when.After(time.Now()) {
		t.Errorf("boot_time %q, %v; want after %v", last.Rescue.BootTime, err, before)
	}
}

func TestRobotRescueEndsInManyWays(t *testing.T) {
	now := newFakeClock()
	for _, tc := range []struct {
		reason string
		ends   func(c robotClient, m *world.Machine)
	}{
		{"after an hour", func(robotClient, *world.Machine) { now.Add(61 * time.Minute) }},
		{"by DELETE", func(c robotClient, _ *world.Machine) { c.mustSucceed("DELETE", "/boot/321/rescue") }},
		{"by a boot that comes out in the installed system", func(c robotClient, m *world.Machine) {
			m.SetFaults(func(f *world.Faults) { f.RescueBootSkipped = 1 })
			m.PowerOn()
			eventually(c.t, "the boot", func() bool { return m.System() != nil })
		}},
		{"by a boot that never gets there", func(c robotClient, m *world.Machine) {
			m.SetFaults(func(f *world.Faults) { f.RescueBootHangs = true })
			m.PowerOn()
			eventually(c.t, "the boot", func() bool { return m.BootCount() == 1 })
		}},
	} {
		t.Run(tc.reason, func(t *testing.T) {
			w := newWorld(t)
			_, c := newTestRobot(t, w, hetzner.RobotOptions{Now: now.Now})
			m := addMachines(w, world.Dedicated, user, 1)[0]
			c.mustSucceed("POST", "/boot/321/rescue", "os=linux")
			tc.ends(c, m)
			if c.getField("/boot/321/rescue", "rescue.active") != false || m.ArmedRescue() != nil {
				t.Error("still active")
			}
			if last := c.getField("/boot/321/rescue/last", "rescue").(map[string]any); last["boot_time"] != nil || len(last["host_key"].([]any)) != 0 {
				t.Errorf("last = %v, though nothing booted", last)
			}
		})
	}
}

func TestRobotRescueRefuses(t *testing.T) {
	w := newWorld(t)
	_, c := newTestRobot(t, w, hetzner.RobotOptions{RejectSecondActivation: true})
	addMachines(w, world.Dedicated, user, 1)
	fp, _ := c.addKey()
	for reason, params := range map[string][]string{
		"no os":               {"keyboard=us"},
		"an unknown os":       {"os=windows"},
		"an unknown keyboard": {"os=linux", "keyboard=xx"},
		"an unknown key":      {"os=linux", "authorized_key[]=" + fp, "authorized_key[]=00:11"},
		"vkvm takes no keys":  {"os=vkvm", "authorized_key[]=" + fp},
	} {
		if r := c.call("POST", "/boot/321/rescue", params...); r.status != 400 || r.errorCode(t) != "INVALID_INPUT" {
			t.Errorf("%s: %d %s", reason, r.status, r.body)
		}
	}
	c.mustSucceed("POST", "/boot/321/rescue", "os=vkvm")
	c.mustFail(409, "BOOT_ALREADY_ENABLED", "POST", "/boot/321/rescue", "os=linux")
	c.mustSucceed("DELETE", "/boot/321/rescue")
	c.mustSucceed("POST", "/boot/321/rescue", "os=linux")
}
