package hetzner

import (
	"context"
	"net/http"
	"slices"
	"strconv"
	"time"

	"github.com/hetznercloud/hcloud-go/v2/hcloud/schema"
)

// action is an asynchronous Cloud action. It runs for its duration and ends in success or error.
type action struct {
	ID          int64
	Command     string
	started     time.Time // by the API's clock
	startedWall time.Time
	duration    time.Duration
	finished    time.Time
	ended       chan struct{} // closed when it has finished, or the world has
	errorCode   string
	targets     []schema.ActionResourceReference
}

func (a *action) status() string {
	switch {
	case a.finished.IsZero():
		return "running"
	case a.errorCode != "":
		return "error"
	}
	return "success"
}

func (a *action) view() schema.Action {
	v := schema.Action{ID: a.ID, Command: a.Command, Status: a.status(), Progress: 100, Started: apiTime(a.started), Resources: a.targets}
	if a.finished.IsZero() {
		v.Progress = int(min(99, 100*time.Since(a.startedWall)/max(a.duration, 1)))
		return v
	}
	v.Finished = new(apiTime(a.finished))
	if a.errorCode != "" {
		v.Error = &schema.ActionError{Code: a.errorCode, Message: "Action failed"}
	}
	return v
}

func (a *action) toListItem() listItem {
	return listItem{
		id: a.ID, created: a.started, view: func() any { return a.view() },
		fields: map[string]string{"id": strconv.FormatInt(a.ID, 10), "status": a.status(), "command": a.Command},
	}
}

// startAction starts an action. After the simulated duration it calls effect without the lock, then done with the lock. An
// action that fails by fault skips effect.
func (cl *Cloud) startAction(c *cloudCall, command string, duration time.Duration, targets []schema.ActionResourceReference, effect, done func()) *action {
	return cl.startActionAfter(nil, c, command, duration, targets, effect, done)
}

// startActionAfter is startAction for an action whose time begins when another has ended. previous may be nil.
func (cl *Cloud) startActionAfter(
	previous *action, c *cloudCall, command string, duration time.Duration, targets []schema.ActionResourceReference, effect, done func(),
) *action {
	a := &action{
		ID: cl.newID(), Command: command, started: c.now, startedWall: time.Now(), duration: cl.world.RealDuration(duration), targets: targets,
		ended: make(chan struct{}), errorCode: cl.cloudFaults.takeActionError(command),
	}
	if a.errorCode != "" {
		effect = func() {}
	}
	c.actions = append(c.actions, a)
	cl.world.Go(func(ctx context.Context) {
		defer close(a.ended)
		if previous != nil {
			<-previous.ended
		}
		if !cl.world.Sleep(ctx, duration) {
			return
		}
		effect()
		cl.mu.Lock()
		defer cl.mu.Unlock()
		a.finished = cl.o.Now()
		done()
	})
	return a
}

// actionCreated returns a 201 response with the action and any extra fields.
func actionCreated(a *action, extra map[string]any) response {
	body := map[string]any{"action": a.view()}
	for k, v := range extra {
		body[k] = v
	}
	return response{status: http.StatusCreated, body: body}
}

// listActions returns the actions requested by ID. The real API stopped listing all actions on 2025-01-30.
func (cl *Cloud) listActions(c *cloudCall) response {
	if !c.query.Has("id") {
		return invalidField("id", "is required")
	}
	return listResponse(c, "actions", c.actionItems(func(*action) bool { return true }))
}

func (p *project) actionItems(include func(*action) bool) []listItem {
	var all []listItem
	for _, a := range p.actions {
		if include(a) {
			all = append(all, a.toListItem())
		}
	}
	return all
}

// listActionsByType returns the handler for GET /servers/actions and similar routes.
func (cl *Cloud) listActionsByType(kind string) func(*cloudCall) response {
	return func(c *cloudCall) response {
		return listResponse(c, "actions", c.actionItems(func(a *action) bool {
			return slices.ContainsFunc(a.targets, func(t schema.ActionResourceReference) bool { return t.Type == kind })
		}))
	}
}

func (s *cloudServer) actionResource() schema.ActionResourceReference {
	return schema.ActionResourceReference{ID: s.Number, Type: "server"}
}

func (cl *Cloud) listServerActions(c *cloudCall, v *cloudServer) response {
	return listResponse(c, "actions", c.actionItems(func(a *action) bool {
		return a.Command != attachCommand && slices.Contains(a.targets, v.actionResource())
	}))
}

// getAction takes the ID from the last path variable.
func (cl *Cloud) getAction(c *cloudCall) response {
	id := parseID(c.args[len(c.args)-1])
	for _, a := range c.actions {
		if a.ID == id {
			return okResponse(schema.ActionGetResponse{Action: a.view()})
		}
	}
	return notFound("action")
}
