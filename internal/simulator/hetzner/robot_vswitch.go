package hetzner

import (
	"net/http"
	"slices"
	"strconv"
	"time"
)

// vswitch is an account's vSwitch. Membership changes take time and block other changes.
type vswitch struct {
	id        int64
	name      string
	vlan      int
	cancelled bool
	members   []*vswitchMember
}

// vswitchMember is a server in a vSwitch. It is "processing" for a while, then ready, failed or removed.
type vswitchMember struct {
	*dedicatedServer
	processingUntil time.Time
	leaving         bool
	failed          bool
}

func (m *vswitchMember) status(now time.Time) string {
	switch {
	case now.Before(m.processingUntil): // observed; documented as "in process"
		return "processing"
	case m.failed:
		return "failed"
	}
	return "ready"
}

// pruneMembers drops the members whose removal has finished.
func (v *vswitch) pruneMembers(now time.Time) {
	v.members = slices.DeleteFunc(v.members, func(m *vswitchMember) bool { return m.leaving && !now.Before(m.processingUntil) })
}

func (v *vswitch) findMember(s *dedicatedServer) *vswitchMember {
	i := slices.IndexFunc(v.members, func(m *vswitchMember) bool { return m.dedicatedServer == s })
	if i < 0 {
		return nil
	}
	return v.members[i]
}

func (v *vswitch) isBusy(now time.Time) bool {
	return slices.ContainsFunc(v.members, func(m *vswitchMember) bool { return now.Before(m.processingUntil) })
}

// vswitchSummary and vswitchDetail are the only Robot objects without an envelope.
type vswitchSummary struct {
	ID        int64  `json:"id"`
	Name      string `json:"name"`
	VLAN      int    `json:"vlan"`
	Cancelled bool   `json:"cancelled"`
}

type vswitchDetail struct {
	vswitchSummary
	Server       []memberView  `json:"server"`
	Subnet       []networkView `json:"subnet"`
	CloudNetwork []networkView `json:"cloud_network"`
}

type memberView struct {
	serverRef
	Status string `json:"status"`
}

// networkView is a network of a vSwitch. The simulator never has one.
type networkView struct {
	ID      int64  `json:"id,omitempty"`
	IP      string `json:"ip"`
	Mask    int    `json:"mask"`
	Gateway string `json:"gateway"`
}

func (v *vswitch) summary() vswitchSummary { return vswitchSummary{v.id, v.name, v.vlan, v.cancelled} }

func (v *vswitch) detail(now time.Time) vswitchDetail {
	f := vswitchDetail{v.summary(), []memberView{}, []networkView{}, []networkView{}}
	for _, m := range v.members {
		f.Server = append(f.Server, memberView{m.ref(), m.status(now)})
	}
	return f
}

func (r *Robot) withVSwitch(handle func(*robotCall, *vswitch) response) func(*robotCall) response {
	return func(c *robotCall) response {
		for _, v := range c.vswitches {
			v.pruneMembers(c.now)
			if strconv.FormatInt(v.id, 10) == c.args[0] {
				resp := handle(c, v)
				if len(c.form) > 0 { // a change
					c.plugVSwitches()
				}
				return resp
			}
		}
		return robotErrorResponse(http.StatusNotFound, "NOT_FOUND", "vswitch not found")
	}
}

func (r *Robot) listVSwitches(c *robotCall) response {
	var all []any
	for _, v := range c.vswitches {
		all = append(all, v.summary())
	}
	return r.listResponse("/vswitch", all)
}

func (r *Robot) getVSwitch(c *robotCall, v *vswitch) response { return okResponse(v.detail(c.now)) }

// parseVSwitch returns the VLAN. Creating and changing a vSwitch both require name and vlan.
func (f form) parseVSwitch() (vlan int, errResp response, ok bool) {
	if missing := f.missingParams("name", "vlan"); len(missing) > 0 {
		return 0, invalidInput(missing, nil), false
	}
	vlan, err := strconv.Atoi(f.get("vlan"))
	if err != nil || vlan < 4000 || vlan > 4091 {
		return 0, invalidInput(nil, []string{"vlan"}), false
	}
	return vlan, response{}, true
}

func (r *Robot) addVSwitch(c *robotCall) response {
	vlan, errResp, ok := c.form.parseVSwitch()
	if !ok {
		return errResp
	}
	v := &vswitch{id: c.nextID, name: c.form.get("name"), vlan: vlan}
	c.nextID++
	c.vswitches = append(c.vswitches, v)
	return r.getVSwitch(c, v)
}

func (r *Robot) changeVSwitch(c *robotCall, v *vswitch) response {
	vlan, errResp, ok := c.form.parseVSwitch()
	switch {
	case !ok:
		return errResp
	case v.isBusy(c.now):
		return vswitchInProcessError()
	case slices.ContainsFunc(v.members, func(m *vswitchMember) bool { return c.usesVLAN(m.dedicatedServer, vlan, v) }):
		return vlanNotUniqueError()
	}
	v.name = c.form.get("name")
	if v.vlan != vlan {
		v.vlan = vlan
		for _, m := range v.members {
			m.processingUntil = c.now.Add(r.world.RealDuration(r.o.VSwitchTime))
		}
	}
	return response{status: http.StatusOK}
}

func (r *Robot) cancelVSwitch(c *robotCall, v *vswitch) response {
	if missing := c.form.missingParams("cancellation_date"); len(missing) > 0 {
		return invalidInput(missing, nil)
	}
	if when := c.form.get("cancellation_date"); when != "now" {
		if _, err := time.Parse(time.DateOnly, when); err != nil {
			return invalidInput(nil, []string{"cancellation_date"})
		}
	}
	if v.cancelled {
		return robotErrorResponse(http.StatusConflict, "CONFLICT", "the vswitch is already cancelled")
	}
	v.cancelled = true
	return response{status: http.StatusOK}
}

// The limits of a vSwitch [doc Hetzner vSwitch].
const (
	maxMembers   = 100
	maxVSwitches = 5
)

func (r *Robot) addMembers(c *robotCall, v *vswitch) response {
	servers, errResp, ok := r.parseMemberChange(c, v)
	if !ok {
		return errResp
	}
	servers = slices.DeleteFunc(servers, func(s *dedicatedServer) bool { return v.findMember(s) != nil })
	if len(v.members)+len(servers) > maxMembers {
		return robotErrorResponse(http.StatusConflict, "VSWITCH_SERVER_LIMIT_REACHED", "the maximum number of servers is reached")
	}

	for _, s := range servers {
		switch {
		case c.usesVLAN(s, v.vlan, v):
			return vlanNotUniqueError()
		case len(c.vswitchesOf(s)) >= maxVSwitches:
			return robotErrorResponse(http.StatusConflict, "VSWITCH_PER_SERVER_LIMIT_REACHED", "the maximum number of vswitches per server is reached")
		}
	}

	for _, s := range servers {
		m := &vswitchMember{dedicatedServer: s, processingUntil: c.now.Add(r.world.RealDuration(r.o.VSwitchTime)), failed: r.robotFaults.VSwitchFails > 0}
		if m.failed {
			r.robotFaults.VSwitchFails--
		}
		v.members = append(v.members, m)
	}
	return response{status: http.StatusCreated}
}

func (r *Robot) removeMembers(c *robotCall, v *vswitch) response {
	servers, errResp, ok := r.parseMemberChange(c, v)
	if !ok {
		return errResp
	}
	if slices.ContainsFunc(servers, func(s *dedicatedServer) bool { return v.findMember(s) == nil }) { // all or nothing
		return robotErrorResponse(http.StatusNotFound, "SERVER_NOT_FOUND", "server not found in vswitch")
	}
	for _, s := range servers {
		m := v.findMember(s)
		m.leaving, m.processingUntil = true, c.now.Add(r.world.RealDuration(r.o.VSwitchTime))
	}
	return response{status: http.StatusOK}
}

// parseMemberChange returns the servers named in a membership change. It rejects the request while they or the vSwitch are still changing.
func (r *Robot) parseMemberChange(c *robotCall, v *vswitch) ([]*dedicatedServer, response, bool) {
	refs := c.form.list("server")
	if len(refs) == 0 {
		return nil, invalidInput([]string{"server"}, nil), false
	}
	busy := v.isBusy(c.now)
	var all []*dedicatedServer
	for _, ref := range refs {
		s := r.findServer(c, ref)
		if s == nil {
			return nil, robotErrorResponse(http.StatusNotFound, "SERVER_NOT_FOUND", "server not found"), false
		}
		for _, other := range c.vswitchesOf(s) {
			busy = busy || c.now.Before(other.findMember(s).processingUntil)
		}
		all = append(all, s)
	}
	if busy {
		return nil, vswitchInProcessError(), false
	}
	return all, response{}, true
}

func (a *account) vswitchesOf(s *dedicatedServer) []*vswitch {
	return slices.DeleteFunc(slices.Clone(a.vswitches), func(v *vswitch) bool { return v.findMember(s) == nil })
}

// usesVLAN reports whether the server already has the VLAN in another vSwitch.
func (a *account) usesVLAN(s *dedicatedServer, vlan int, except *vswitch) bool {
	return slices.ContainsFunc(a.vswitchesOf(s), func(v *vswitch) bool { return v != except && v.vlan == vlan })
}

func vswitchInProcessError() response {
	return robotErrorResponse(http.StatusConflict, "VSWITCH_IN_PROCESS", "There is an update running, please try again later")
}

func vlanNotUniqueError() response {
	return robotErrorResponse(http.StatusConflict, "VSWITCH_VLAN_NOT_UNIQUE", "the vlan is already used by another vswitch of the server")
}
