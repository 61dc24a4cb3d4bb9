package hetzner

import (
	"time"

	"github.com/hetznercloud/hcloud-go/v2/hcloud/schema"
)

type resourceHandler func(*cloudCall, resource) response

// resourceActions returns the handlers of a kind's actions that have no route of their own, by name.
func (cl *Cloud) resourceActions(kind resourceKind) map[string]resourceHandler {
	protect := func(c *cloudCall, res resource) response {
		in, errResp, ok := decodeBody[schema.VolumeActionChangeProtectionRequest](c) // the same for all kinds
		if !ok {
			return errResp
		}
		a := cl.startResourceAction(c, "change_protection", kind.singular, res)
		if in.Delete != nil && a.errorCode == "" {
			res.meta().protected = *in.Delete
		}
		return actionCreated(a, nil)
	}
	return map[string]map[string]resourceHandler{
		"load_balancers": {"change_protection": protect},
		"networks":       {"change_protection": protect},
		"volumes":        {"change_protection": protect, "attach": cl.attachVolume, "detach": cl.detachVolume},
	}[kind.plural]
}

// startResourceAction starts an action that takes a second and has no effect of its own.
func (cl *Cloud) startResourceAction(c *cloudCall, command, singular string, res resource) *action {
	targets := []schema.ActionResourceReference{{ID: res.meta().ID, Type: singular}}
	return cl.startAction(c, command, time.Second, targets, func() {}, func() {})
}
