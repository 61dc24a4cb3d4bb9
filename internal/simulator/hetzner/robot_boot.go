package hetzner

import (
	"net/http"
	"slices"
	"time"

	"golang.org/x/crypto/ssh"

	"github.com/talos-manager/talos-manager/internal/simulator/world"
)

// rescueActivation is created by POST. The next boot consumes it, or it expires after an hour.
//
//	POST -> active -> boot takes it -> inactive; /last shows host keys and boot time -> POST again
//	           \---- an hour, DELETE, another POST ----> inactive; /last shows no host keys
type rescueActivation struct {
	os          string
	password    string
	keys        []*robotKey
	activatedAt time.Time     // by Robot's clock
	boot        *world.Rescue // as armed on the machine
	bootTime    string        // once booted
}

// activationTimeout is how long an activation waits for its boot [doc Hetzner Rescue System].
const activationTimeout = time.Hour

// isRescueActive reports whether the next boot will use the activation. It disarms an expired one.
func (r *Robot) isRescueActive(s *dedicatedServer, now time.Time) bool {
	a := s.rescue
	if a == nil || s.ArmedRescue() != a.boot {
		return false
	}
	if now.Sub(a.activatedAt) > r.world.RealDuration(activationTimeout) {
		s.ArmRescue(nil)
		return false
	}
	return true
}

// rescueView has lists of choices in os and arch while inactive, and single values while active.
type rescueView struct {
	serverRef
	OS            any              `json:"os"`
	Arch          any              `json:"arch"`
	Active        bool             `json:"active"`
	Password      *string          `json:"password"`
	AuthorizedKey []map[string]any `json:"authorized_key"`
	HostKey       []map[string]any `json:"host_key"`
}

// activationView adds the undocumented boot_time field.
type activationView struct {
	rescueView
	BootTime *string `json:"boot_time"`
}

func rescueSystems() []string { return []string{"linux", "linuxold", "linuxbeta", "vkvm", "vkvmbeta"} }

func (s *dedicatedServer) viewInactiveRescue() rescueView {
	return rescueView{serverRef: s.ref(), OS: rescueSystems(), Arch: []int{64}, AuthorizedKey: []map[string]any{}, HostKey: []map[string]any{}}
}

// viewCurrentRescue returns the body of GET /boot/{n}/rescue. A rescue system that is already running shows as inactive.
func (r *Robot) viewCurrentRescue(c *robotCall, s *dedicatedServer) any {
	if !r.isRescueActive(s, c.now) {
		return s.viewInactiveRescue()
	}
	return r.viewActivation(s, true)
}

func (r *Robot) viewActivation(s *dedicatedServer, active bool) activationView {
	v := activationView{rescueView: s.viewInactiveRescue()}
	v.OS, v.Arch, v.Active = s.rescue.os, 64, active
	if active {
		v.Password = &s.rescue.password
	}
	for _, k := range s.rescue.keys {
		v.AuthorizedKey = append(v.AuthorizedKey, envelope("key", k.view(r, false)))
	}
	return v
}

func (r *Robot) getBoot(c *robotCall, s *dedicatedServer) response {
	return okResponse(envelope("boot", map[string]any{
		"rescue": r.viewCurrentRescue(c, s), "linux": s.viewLinuxInstall(),
		"vnc": nil, "windows": nil, "plesk": nil, "cpanel": nil,
	}))
}

func (r *Robot) getRescue(c *robotCall, s *dedicatedServer) response {
	return okResponse(envelope("rescue", r.viewCurrentRescue(c, s)))
}

func (r *Robot) activateRescue(c *robotCall, s *dedicatedServer) response {
	system := c.form.get("os")
	if system == "" {
		return invalidInput([]string{"os"}, nil)
	}
	if !slices.Contains(rescueSystems(), system) {
		return invalidInput(nil, []string{"os"})
	}

	if k := c.form.get("keyboard"); k != "" && !slices.Contains([]string{"us", "de", "uk", "ch", "fi", "fr", "jp"}, k) {
		return invalidInput(nil, []string{"keyboard"})
	}
	keys, known := c.findKeys(c.form.list("authorized_key"))
	vkvm := system == "vkvm" || system == "vkvmbeta"
	if !known || vkvm && len(keys) > 0 { // vkvm takes a password only
		return invalidInput(nil, []string{"authorized_key"})
	}

	if r.o.RejectSecondActivation && r.isRescueActive(s, c.now) {
		return robotErrorResponse(http.StatusConflict, "BOOT_ALREADY_ENABLED", "boot configuration is already enabled")
	}
	a := &rescueActivation{os: system, password: randomPassword(14), keys: keys, activatedAt: c.now}
	a.boot = &world.Rescue{Password: a.password, HostKeys: newHostKeys(), ArmedAt: time.Now()}

	for _, k := range keys {
		a.boot.Keys = append(a.boot.Keys, k.public)
	}
	s.rescue = a
	s.ArmRescue(a.boot)
	return r.getRescue(c, s)
}

func (r *Robot) deactivateRescue(c *robotCall, s *dedicatedServer) response {
	if r.isRescueActive(s, c.now) {
		s.ArmRescue(nil)
	}
	return r.getRescue(c, s)
}

// getLastRescue shows the last activation, including its host keys once it has booted.
func (r *Robot) getLastRescue(c *robotCall, s *dedicatedServer) response {
	a := s.rescue
	if a == nil {
		return robotErrorResponse(http.StatusNotFound, "NOT_FOUND", "no rescue system was activated yet")
	}
	v := r.viewActivation(s, r.isRescueActive(s, c.now))
	boot, bootedAt := s.LastRescue()
	if boot != a.boot || a.os != "linux" && a.os != "linuxold" && a.os != "linuxbeta" {
		return okResponse(envelope("rescue", v))
	}
	if a.bootTime == "" { // the machine uses the wall clock, Robot a clock that tests can move
		a.bootTime = r.formatTime(c.now.Add(-time.Since(bootedAt)))
	}
	v.BootTime = &a.bootTime
	for _, h := range boot.HostKeys {
		v.HostKey = append(v.HostKey, envelope("key", hostKeyView(h.PublicKey())))
	}
	return okResponse(envelope("rescue", v))
}

// hostKeyView gives the fingerprint as a bare SHA-256, without OpenSSH's prefix.
func hostKeyView(k ssh.PublicKey) map[string]any {
	name, size := keyTypeAndSize(k)
	return map[string]any{"fingerprint": ssh.FingerprintSHA256(k)[len("SHA256:"):], "type": name, "size": size}
}

// viewLinuxInstall returns the boot configuration for Hetzner's Linux installer, which the simulator cannot activate.
func (s *dedicatedServer) viewLinuxInstall() any {
	return struct {
		serverRef
		Dist          []string         `json:"dist"`
		Arch          []int            `json:"arch"`
		Lang          []string         `json:"lang"`
		Active        bool             `json:"active"`
		Password      *string          `json:"password"`
		AuthorizedKey []map[string]any `json:"authorized_key"`
		HostKey       []map[string]any `json:"host_key"`
	}{s.ref(), []string{"Debian 12 base", "Ubuntu 24.04 LTS base"}, []int{64}, []string{"en"}, false, nil, []map[string]any{}, []map[string]any{}}
}

func (r *Robot) getLinux(_ *robotCall, s *dedicatedServer) response {
	return okResponse(envelope("linux", s.viewLinuxInstall()))
}
