package hetzner

import (
	"net/http"
	"time"

	"github.com/hetznercloud/hcloud-go/v2/hcloud/schema"
)

// deleteServer makes the server unknown and its name free at once. Its volumes and floating IPs name it until the action ends.
func (cl *Cloud) deleteServer(c *cloudCall, v *cloudServer) response {
	if v.protected {
		return cloudError(http.StatusLocked, "protected", "server deletion is protected")
	}
	if resp, busy := cl.rejectIfLocked(v); busy {
		return resp
	}
	a := cl.startServerAction(c, v, "delete_server", 2*time.Second, func() { cl.world.RemoveMachine(v.Machine) }, func() {
		delete(c.servers, v.Machine)
		c.releaseAttachments(v)
		if !v.keepsIPv4 {
			cl.releaseAddresses(v.Machine)
		}
	})
	if a.errorCode == "" {
		v.deleted = true
		for _, b := range c.balancers() {
			b.drop(targetKey{server: v})
		}
		r := c.record(v)
		r.Deleted, r.DeletedBy = c.now, c.caller
		r.LedgerEntry, r.server = r.entry(), nil
		for _, ip := range v.primaryIPs() {
			if !ip.AutoDelete {
				ip.AssigneeID = nil
				c.unassignedIPs = append(c.unassignedIPs, ip)
			}
		}
	}
	return okResponse(schema.ServerDeleteResponse{Action: a.view()})
}
