package hetzner

import (
	"fmt"
	"net/http"
	"slices"
	"time"

	"github.com/hetznercloud/hcloud-go/v2/hcloud/schema"
)

const (
	minVolumeGB         = 10
	maxVolumeGB         = 10240
	maxVolumesPerServer = 16
)

// volume is only a record: its server's machine gets no disk for it.
type volume struct {
	resourceMeta
	location schema.Location
	gb       int
	server   *cloudServer // nil if it is detached
	target   *cloudServer // of an attachment that has not finished
}

func (v *volume) view([]*cloudServer) any {
	view := schema.Volume{
		ID: v.ID, Name: v.Name, Labels: v.Labels, Created: v.Created, Status: "available",
		Location: v.location, Size: v.gb, Protection: schema.VolumeProtection{Delete: v.protected},
		LinuxDevice: fmt.Sprintf("/dev/disk/by-id/scsi-0HC_Volume_%d", v.ID),
	}
	if v.server != nil {
		view.Server = new(v.server.Number)
	}
	return view
}

func (p *project) volumes() (all []*volume) {
	for _, res := range p.resources["volumes"] {
		all = append(all, res.(*volume))
	}
	return all
}

func (cl *Cloud) newVolume(c *cloudCall, meta resourceMeta) (resource, response) {
	in, errResp, ok := decodeBody[schema.VolumeCreateRequest](c)
	switch {
	case !ok:
		return nil, errResp
	case in.Size < minVolumeGB || in.Size > maxVolumeGB:
		return nil, invalidField("size", "must be between 10 and 10240")
	case (in.Server == nil) == (in.Location == nil):
		return nil, invalidField("location", "exactly one of server and location is required")
	}

	v := &volume{resourceMeta: meta, gb: in.Size}
	if in.Server != nil {
		if v.server, errResp = cl.serverForVolume(c, *in.Server); v.server == nil {
			return nil, errResp
		}
		v.location = v.server.location
		return v, response{}
	}
	for _, l := range cl.catalog.locations {
		if refersTo(*in.Location, l.ID, l.Name) {
			v.location = l
			return v, response{}
		}
	}
	return nil, invalidField("location", "unknown location")
}

// serverForVolume returns a server that has room for another volume, or nil and an error response.
func (cl *Cloud) serverForVolume(c *cloudCall, id int64) (*cloudServer, response) {
	for _, server := range cl.projectServers(c) {
		if server.Number != id {
			continue
		}
		isElsewhere := func(v *volume) bool { return v.server != server && v.target != server }
		if len(slices.DeleteFunc(c.project.volumes(), isElsewhere)) >= maxVolumesPerServer {
			return nil, limitExceeded("volumes per server")
		}
		return server, response{}
	}
	return nil, notFound("server")
}

func (cl *Cloud) attachVolume(c *cloudCall, res resource) response {
	v := res.(*volume)
	in, errResp, ok := decodeBody[schema.VolumeActionAttachVolumeRequest](c)
	if !ok {
		return errResp
	}
	server, errResp := cl.serverForVolume(c, in.Server)
	switch {
	case server == nil:
		return errResp
	case v.server != nil:
		return cloudError(http.StatusConflict, "volume_already_attached", "the volume is already attached")
	case server.location.ID != v.location.ID:
		return invalidField("server", "must be in the volume's location")
	}
	return cl.moveVolume(c, "attach_volume", v, server)
}

func (cl *Cloud) detachVolume(c *cloudCall, res resource) response {
	return cl.moveVolume(c, "detach_volume", res.(*volume), nil)
}

// moveVolume takes effect when its action ends.
func (cl *Cloud) moveVolume(c *cloudCall, command string, v *volume, to *cloudServer) response {
	var a *action
	targets := []schema.ActionResourceReference{{ID: v.ID, Type: "volume"}}
	v.target = to
	a = cl.startAction(c, command, time.Second, targets, func() {}, func() {
		v.target = nil
		if a.errorCode == "" {
			v.server = to
		}
	})
	return actionCreated(a, nil)
}
