package hetzner

import (
	"context"
	"net/http"
	"slices"
	"time"

	"github.com/hetznercloud/hcloud-go/v2/hcloud/schema"
	"golang.org/x/crypto/ssh"

	"github.com/talos-manager/talos-manager/internal/simulator/world"
)

// isLocked reports whether the server refuses actions. One that queues them is locked only while Hetzner itself works on it.
func (cl *Cloud) isLocked(v *cloudServer) bool {
	return v.runningAction != nil && (!cl.cloudFaults.QueuesActions || v.runningAction != v.lastAction)
}

// rejectIfLocked returns an error response and true while the server is locked.
func (cl *Cloud) rejectIfLocked(v *cloudServer) (response, bool) {
	if !cl.isLocked(v) {
		return response{}, false
	}
	return cloudError(http.StatusLocked, "locked", "cannot perform operation because server is locked"), true
}

// startServerAction starts an action after the server's earlier ones, and locks the server until it ends.
func (cl *Cloud) startServerAction(c *cloudCall, v *cloudServer, command string, duration time.Duration, effect, done func()) *action {
	var a *action
	a = cl.startActionAfter(v.lastAction, c, command, duration, []schema.ActionResourceReference{v.actionResource()}, effect, func() {
		if v.runningAction == a {
			v.runningAction, v.statusOverride = nil, ""
		}
		if a.errorCode == "" {
			done()
		}
	})
	v.runningAction, v.lastAction = a, a
	return a
}

// LockServer keeps a server locked in the given status for a simulated duration, as when Hetzner works on it. Its project must
// have fetched the server before.
func (cl *Cloud) LockServer(m *world.Machine, status string, duration time.Duration) {
	cl.mu.Lock()
	defer cl.mu.Unlock()
	v, a := cl.projects[m.Project].servers[m], &action{Command: "migrate_server"}
	v.runningAction, v.statusOverride = a, status
	cl.world.Go(func(ctx context.Context) {
		if !cl.world.Sleep(ctx, duration) {
			return
		}
		cl.mu.Lock()
		defer cl.mu.Unlock()
		if v.runningAction == a {
			v.runningAction, v.statusOverride = nil, ""
		}
	})
}

// withUnlockedServer wraps the handler of a server action. It responds with 423 while another action runs.
func (cl *Cloud) withUnlockedServer(handle func(*cloudCall, *cloudServer) response) func(*cloudCall) response {
	return cl.withServer(func(c *cloudCall, v *cloudServer) response {
		if resp, busy := cl.rejectIfLocked(v); busy {
			return resp
		}
		return handle(c, v)
	})
}

// machineActionHandler returns a handler for an action that takes no input and only affects the machine.
func (cl *Cloud) machineActionHandler(command string, duration time.Duration, effect func(*cloudServer)) func(*cloudCall) response {
	return cl.withUnlockedServer(func(c *cloudCall, v *cloudServer) response {
		return actionCreated(cl.startServerAction(c, v, command, duration, func() {
			v.powerMu.Lock()
			defer v.powerMu.Unlock()
			v.powerCommands++
			effect(v)
			v.rebooting = v.rebooting && command == "reboot_server"
		}, func() {}), nil)
	})
}

func (cl *Cloud) powerOnHandler() func(*cloudCall) response {
	return cl.machineActionHandler("start_server", 2*time.Second, func(v *cloudServer) { v.PowerOn() })
}

func (cl *Cloud) powerOffHandler() func(*cloudCall) response {
	return cl.machineActionHandler("stop_server", 2*time.Second, func(v *cloudServer) { v.CutPower() })
}

// resetHandler ignores a server that is off, unless it is off in the middle of a reboot.
func (cl *Cloud) resetHandler() func(*cloudCall) response {
	return cl.machineActionHandler("reset_server", 2*time.Second, func(v *cloudServer) {
		if v.rebooting && !v.IsOn() {
			v.PowerOn()
		}
		v.Reset()
	})
}

// shutdownHandler succeeds once the button is pressed. The system may take its time or ignore it.
func (cl *Cloud) shutdownHandler() func(*cloudCall) response {
	return cl.machineActionHandler("shutdown_server", time.Second, sendACPIEvent)
}

// rebootHandler presses the power button and powers the server on again once it is off, unless another power command comes first.
func (cl *Cloud) rebootHandler() func(*cloudCall) response {
	return cl.machineActionHandler("reboot_server", time.Second, func(v *cloudServer) {
		if !v.IsOn() {
			return
		}
		boots, command := v.BootCount(), v.powerCommands
		v.rebooting = true
		sendACPIEvent(v)
		cl.world.Go(func(ctx context.Context) {
			const shutdownTimeout, step = 5 * time.Minute, 200 * time.Millisecond
			for waited := time.Duration(0); !v.finishReboot(command, boots, waited < shutdownTimeout); waited += step {
				if !cl.world.Sleep(ctx, step) {
					return
				}
			}
		})
	})
}

// finishReboot powers on a server that has shut down for a reboot. It reports whether the reboot is over: the server is booting,
// another command took over, or the wait for the shutdown has expired.
func (s *cloudServer) finishReboot(commandNumber, bootCount int, keepWaiting bool) bool {
	s.powerMu.Lock()
	defer s.powerMu.Unlock()
	if s.powerCommands != commandNumber {
		return true
	}
	if s.BootCount() == bootCount && s.IsOn() {
		s.rebooting = keepWaiting
		return !keepWaiting
	}
	s.rebooting = false
	s.PowerOn()
	return true
}

// sendACPIEvent presses the power button only if the server is on; otherwise the press would start it.
func sendACPIEvent(v *cloudServer) {
	if v.IsOn() {
		v.PressPowerButton()
	}
}

// enableRescue arms the next boot without rebooting. The Cloud publishes no host keys.
func (cl *Cloud) enableRescue(c *cloudCall, v *cloudServer) response {
	in, errResp, ok := decodeBody[schema.ServerActionEnableRescueRequest](c)
	if !ok {
		return errResp
	}

	if in.Type != nil && *in.Type != "" && *in.Type != "linux64" {
		return invalidField("type", "unknown rescue type")
	}
	armed := &world.Rescue{Password: randomPassword(16)}
	for _, id := range in.SSHKeys {
		k, known := c.findResource("ssh_keys", id).(*sshKey)
		if !known {
			return invalidField("ssh_keys", "unknown ssh key")
		}
		armed.Keys = append(armed.Keys, k.public)
	}

	a := cl.startServerAction(c, v, "enable_rescue", time.Second, func() {
		armed.HostKeys, armed.ArmedAt = newHostKeys(), time.Now()
		v.ArmRescue(armed)
	}, func() { v.rescue, v.armedAt = armed, cl.o.Now() })
	return actionCreated(a, map[string]any{"root_password": armed.Password})
}

func (cl *Cloud) disableRescueHandler() func(*cloudCall) response {
	return cl.machineActionHandler("disable_rescue", time.Second, func(v *cloudServer) { v.ArmRescue(nil) })
}

func (cl *Cloud) resetPassword(c *cloudCall, v *cloudServer) response {
	a := cl.startServerAction(c, v, "reset_password", time.Second, func() {}, func() {})
	return actionCreated(a, map[string]any{"root_password": randomPassword(16)})
}

// requestConsole returns a URL that nothing serves.
func (cl *Cloud) requestConsole(c *cloudCall, v *cloudServer) response {
	a := cl.startServerAction(c, v, "request_console", time.Second, func() {}, func() {})
	return actionCreated(a, map[string]any{"wss_url": "wss://console.hetzner.cloud/?server_id=" + c.args[0], "password": randomPassword(32)})
}

// changeProtection requires delete and rebuild to have the same value.
func (cl *Cloud) changeProtection(c *cloudCall, v *cloudServer) response {
	in, errResp, ok := decodeBody[schema.ServerActionChangeProtectionRequest](c)
	switch {
	case !ok:
		return errResp
	case in.Delete == nil || in.Rebuild == nil || *in.Delete != *in.Rebuild:
		return invalidField("rebuild", "must have the same value as delete")
	}
	return actionCreated(cl.startServerAction(c, v, "change_protection", time.Second, func() {}, func() { v.protected = *in.Delete }), nil)
}

func (cl *Cloud) attachISO(c *cloudCall, v *cloudServer) response {
	in, errResp, ok := decodeBody[schema.ServerActionAttachISORequest](c)
	if !ok {
		return errResp
	}
	i := slices.IndexFunc(cl.catalog.isos, func(i schema.ISO) bool { return refersTo(in.ISO, i.ID, i.Name) })
	if i < 0 {
		return notFound("iso")
	}
	return actionCreated(cl.startServerAction(c, v, "attach_iso", time.Second, func() {}, func() { v.iso = &cl.catalog.isos[i] }), nil)
}

func (cl *Cloud) detachISO(c *cloudCall, v *cloudServer) response {
	return actionCreated(cl.startServerAction(c, v, "detach_iso", time.Second, func() {}, func() { v.iso = nil }), nil)
}

// rebuildServer writes an image to the disk and starts the server.
func (cl *Cloud) rebuildServer(c *cloudCall, v *cloudServer) response {
	in, errResp, ok := decodeBody[schema.ServerActionRebuildRequest](c)
	switch {
	case !ok:
		return errResp
	case v.protected:
		return cloudError(http.StatusLocked, "protected", "server rebuild is protected")
	}

	img := cl.catalog.findImage(in.Image, v.serverType.Architecture)
	if img == nil {
		return notFound("image")
	}
	v.statusOverride = "rebuilding"
	a := cl.startServerAction(c, v, "rebuild_server", 10*time.Second, func() {
		v.CutPower()
		for _, d := range v.Disks {
			d.Discard(0, d.SizeBytes)
		}
		cl.installImage(v.Machine, *img)
		v.PowerOn()
	}, func() {
		v.image = img
		if in.UserData != nil {
			v.userData = *in.UserData
		}
	})

	return actionCreated(a, map[string]any{"root_password": randomPassword(16)})
}

func (cl *Cloud) installImage(m *world.Machine, img schema.Image) {
	if cl.o.Install != nil {
		cl.o.Install(m, *img.Name)
	}
}

func (c *catalog) findImage(ref schema.IDOrName, arch string) *schema.Image {
	i := slices.IndexFunc(c.images, func(i schema.Image) bool { return refersTo(ref, i.ID, *i.Name) && i.Architecture == arch })
	if i < 0 {
		return nil
	}
	return &c.images[i]
}

// parseKey returns nil if text is not a public key.
func parseKey(text string) ssh.PublicKey {
	k, _, _, _, err := ssh.ParseAuthorizedKey([]byte(text))
	if err != nil {
		return nil
	}
	return k
}

// SwapAddresses simulates a customer who powers off two servers and swaps their Primary IPs. The servers stay off.
func (cl *Cloud) SwapAddresses(a, b *world.Machine) {
	cl.mu.Lock()
	defer cl.mu.Unlock()
	a.SwapAddresses(b)
}
