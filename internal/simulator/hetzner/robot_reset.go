package hetzner

import (
	"context"
	"net/http"
	"slices"
	"time"
)

// resetView holds in Type either the available reset types or the type just performed.
type resetView struct {
	serverRef
	Type any `json:"type"`
}

type resetStateView struct {
	resetView
	OperatingStatus string `json:"operating_status"`
}

// resetTypes returns the reset types of the server's board family.
func (r *Robot) resetTypes(s *dedicatedServer) []string {
	if r.o.SoftwareReset(s.Machine) {
		return []string{"sw", "hw", "man"}
	}
	return []string{"power", "power_long", "hw", "man"}
}

// operatingStatus returns the power state as Robot sees it, which lags by some seconds.
func (r *Robot) operatingStatus(s *dedicatedServer) string {
	switch {
	case r.o.SoftwareReset(s.Machine):
		return "not supported"
	case s.WasOnAt(time.Now().Add(-r.world.RealDuration(r.o.PowerLag))):
		return "running"
	}
	return "shut off"
}

func (r *Robot) listResets(c *robotCall) response {
	var all []any
	for _, s := range r.accountServers(c) {
		all = append(all, envelope("reset", resetView{s.ref(), r.resetTypes(s)}))
	}
	return r.listResponse("/reset", all)
}

func (r *Robot) getReset(_ *robotCall, s *dedicatedServer) response {
	return okResponse(envelope("reset", resetStateView{resetView{s.ref(), r.resetTypes(s)}, r.operatingStatus(s)}))
}

// resetServer responds at once with the previous state. The reset happens afterwards.
func (r *Robot) resetServer(c *robotCall, s *dedicatedServer) response {
	resetType := c.form.get("type")
	switch {
	case resetType == "":
		return invalidInput([]string{"type"}, nil)
	case !slices.Contains(r.resetTypes(s), resetType):
		return invalidInput(nil, []string{"type"})
	case c.now.Before(s.manualResetUntil):
		return robotErrorResponse(http.StatusConflict, "RESET_MANUAL_ACTIVE", "a manual reset is already active")
	}
	effects := map[string]func(){"hw": s.Reset, "power": s.PressPowerButton, "power_long": s.CutPower, "sw": s.CtrlAltDel}
	resp := okResponse(envelope("reset", resetStateView{resetView{s.ref(), resetType}, r.operatingStatus(s)}))
	if resetType == "man" {
		s.manualResetUntil = c.now.Add(time.Hour)
		return resp
	}
	resp.after = r.delayEffect(effects[resetType])
	return resp
}

// delayEffect returns a function that runs effect after one simulated second.
func (r *Robot) delayEffect(effect func()) func() {
	return func() {
		r.world.Go(func(ctx context.Context) {
			if r.world.Sleep(ctx, time.Second) {
				effect()
			}
		})
	}
}

func (r *Robot) getWakeOnLAN(_ *robotCall, s *dedicatedServer) response {
	return okResponse(envelope("wol", s.ref()))
}

func (r *Robot) wakeOnLAN(c *robotCall, s *dedicatedServer) response {
	resp := r.getWakeOnLAN(c, s)
	resp.after = r.delayEffect(s.PowerOn)
	return resp
}
