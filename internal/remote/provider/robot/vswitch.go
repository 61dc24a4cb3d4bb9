package robot

import (
	"context"
	"errors"
	"net/url"
	"slices"
	"strconv"
)

// VSwitch is a layer-2 network. Unlike other resources, Robot sends it without a wrapping object.
type VSwitch struct {
	ID        int64           `json:"id"`
	Name      string          `json:"name"`
	VLAN      int             `json:"vlan"`
	Cancelled bool            `json:"cancelled"` // stays listed until its end
	Members   []VSwitchMember `json:"server"`    // only when a single vSwitch is fetched
}

// VSwitchMember is a server in a vSwitch. While Robot works, its status is "in process" (documented) or
// "processing" (seen).
type VSwitchMember struct {
	Number int64  `json:"server_number"`
	Status string `json:"status"` // "ready", "failed" or in between
}

// isSettled reports whether Robot has finished changing this membership.
func (m VSwitchMember) isSettled() bool { return m.Status == "ready" || m.Status == "failed" }

// Member finds a server in the vSwitch.
func (v VSwitch) Member(server int64) (VSwitchMember, bool) {
	i := slices.IndexFunc(v.Members, func(m VSwitchMember) bool { return m.Number == server })
	if i < 0 {
		return VSwitchMember{}, false
	}
	return v.Members[i], true
}

// VSwitches lists the vSwitches without their members.
func (c *Client) VSwitches(ctx context.Context) ([]VSwitch, error) {
	found, err := getList[VSwitch](ctx, c, "/vswitch", "NOT_FOUND")
	if slices.ContainsFunc(found, func(v VSwitch) bool { return v.ID == 0 }) {
		return nil, malformedResponseError("/vswitch", errors.New("an entry has no id"))
	}
	return found, err
}

// VSwitch fetches one vSwitch with its members.
func (c *Client) VSwitch(ctx context.Context, id int64) (VSwitch, error) {
	var v VSwitch
	if err := c.get(ctx, resourcePath("/vswitch", id), &v); err != nil {
		return v, err
	}
	if v.ID != id {
		return v, malformedResponseError(resourcePath("/vswitch", id), errors.New("it is not about this vSwitch"))
	}
	return v, nil
}

// JoinVSwitch starts adding servers to a vSwitch. The response has no body.
func (c *Client) JoinVSwitch(ctx context.Context, id int64, servers ...int64) error {
	return c.post(ctx, resourcePath("/vswitch", id, "server"), membersForm(servers), nil)
}

// LeaveVSwitch starts removing servers from a vSwitch.
func (c *Client) LeaveVSwitch(ctx context.Context, id int64, servers ...int64) error {
	return c.delete(ctx, resourcePath("/vswitch", id, "server"), membersForm(servers))
}

func membersForm(servers []int64) url.Values {
	form := url.Values{}
	for _, n := range servers {
		form.Add("server[]", strconv.FormatInt(n, 10))
	}
	return form
}
