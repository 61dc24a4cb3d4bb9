package client

import (
	"context"
	"fmt"
	"net/http"
	"net/url"
	"strings"
	"time"
)

// The states of an operation. The last three are final.
const (
	Pending   = "pending"   // not started yet
	Running   = "running"   // a step is running
	Waiting   = "waiting"   // for an external event
	Asking    = "asking"    // waiting for a user's answer
	Succeeded = "succeeded" // done
	Failed    = "failed"    // may be retried
	Cancelled = "cancelled" // by a user; may be retried
)

// Skipped is the state of a step that a user skipped. Operations never have this state.
const Skipped = "skipped"

// Operation is a task on servers or a cluster: a list of named steps with a log.
type Operation struct {
	ID         string    `json:"id"`
	Kind       string    `json:"kind" doc:"server.rescue, server.install, cluster.bootstrap, …"`
	Server     *Ref      `json:"server,omitempty"`
	Cluster    *Ref      `json:"cluster,omitempty"`
	Parent     string    `json:"parent,omitempty" doc:"id of the parent operation"`
	Actor      string    `json:"actor" doc:"who started it"`
	State      string    `json:"state" enum:"pending,running,waiting,asking,succeeded,failed,cancelled"`
	Step       string    `json:"step,omitempty" doc:"name of its current step"`
	Steps      []Step    `json:"steps,omitempty" doc:"not in lists"`
	WaitingFor string    `json:"waitingFor,omitempty" doc:"what it waits for, in state waiting"`
	WaitUntil  time.Time `json:"waitUntil,omitzero" doc:"time of the next check, while waiting"`
	Question   string    `json:"question,omitempty" doc:"the prompt, in state asking"`
	Asked      *Question `json:"asked,omitempty" doc:"the prompt in structured form, in state asking"`
	Error      string    `json:"error,omitempty" doc:"error of a failed operation, or of the attempt that is being retried"`
	Hint       string    `json:"hint,omitempty" doc:"what to do about the error"`
	Cause      *Cause    `json:"cause,omitempty" doc:"the error in structured form; absent if the operation failed under an earlier release"`
	Outcome    string    `json:"outcome,omitempty" doc:"set if it succeeded only in part, such as a drain that left pods on the node"`
	Progress   *Progress `json:"progress,omitempty" doc:"progress of the current step"`
	Nodes      []Rolled  `json:"nodes,omitempty" doc:"nodes of a rollout, in order; not in lists"`
	Skippable  string    `json:"skippable,omitempty" doc:"consequence of skipping the current step; absent: it cannot be skipped now; not in lists"`
	Resumable  bool      `json:"resumable,omitempty" doc:"a rollout that is paused, stopped, or limited to maintenance windows; not in lists"`
	CreatedAt  time.Time `json:"createdAt"`
	UpdatedAt  time.Time `json:"updatedAt"`
	FinishedAt time.Time `json:"finishedAt,omitzero"`

	Approval *PendingApproval `json:"approval,omitempty" doc:"set while awaiting approval; not in lists"`

	DeliveryNote string `json:"deliveryNote,omitempty" doc:"security notice if the machine config is pushed; only in the response that starts an install"`
}

// Question is the structured form of an operation's question, for clients that present it themselves.
type Question struct {
	Title   string      `json:"title" doc:"its first sentence"`
	Disks   []AskedDisk `json:"disks,omitempty" doc:"disks that the prompt concerns or offers"`
	Answers []string    `json:"answers,omitempty" doc:"accepted answers; absent: any answer"`
	All     bool        `json:"all,omitempty" doc:"the answer must include every entry of answers"`
	Shared  string      `json:"shared,omitempty" doc:"an answer that also applies to similar prompts: smallest (the smallest disk, which is blank) or hide (old data on other disks is hidden, not erased)"`
}

// AskedDisk is a disk that a question is about.
type AskedDisk struct {
	Name    string   `json:"name" doc:"its name in an answer: its serial number, if it has one"`
	Disk    Disk     `json:"disk"`
	Lost    bool     `json:"lost,omitempty" doc:"all data on it is erased"`
	Becomes []string `json:"becomes,omitempty" doc:"its contents, and what would happen to them"`
}

// Cause is the structured reason why an operation stopped, for programs and for clients that present it themselves.
type Cause struct {
	Code    string   `json:"code,omitempty" doc:"stable across releases: rescue-silent, checksum, no-disk, …"`
	Title   string   `json:"title,omitempty" doc:"short description of the code"`
	Disks   []Disk   `json:"disks,omitempty" doc:"disks involved, or the disks that were all unsuitable"`
	Servers []string `json:"servers,omitempty" doc:"names of other servers involved"`
	Address string   `json:"address,omitempty" doc:"address that is unreachable, or where the wrong machine responds"`
	Ways    []Way    `json:"ways,omitempty" doc:"the remedies from the hint"`
}

// Way is a command that a user can run to resolve a problem.
type Way struct {
	Do      string `json:"do,omitempty" doc:"noun and verb of the command, such as server install; absent for other tools"`
	About   string `json:"about,omitempty" doc:"name of the server, cluster or account, or id of the operation"`
	Command string `json:"command" doc:"the complete command line"`
}

// Progress is the progress of a step.
type Progress struct {
	Done  int64  `json:"done"`
	Total int64  `json:"total" doc:"0 if unknown"`
	Unit  string `json:"unit,omitempty" doc:"bytes, …"`
}

// Step is one step of an operation.
type Step struct {
	Name       string    `json:"name"`
	State      string    `json:"state" enum:"pending,running,waiting,asking,succeeded,failed,cancelled,skipped"`
	Attempts   int       `json:"attempts,omitempty"`
	StartedAt  time.Time `json:"startedAt,omitzero"`
	FinishedAt time.Time `json:"finishedAt,omitzero"`
	Error      string    `json:"error,omitempty"`
	Skipped    bool      `json:"skipped,omitempty" doc:"it did not run: a user skipped it, or it was not needed (state succeeded)"`
}

// LogLine is a line of an operation's log.
type LogLine struct {
	Seq   int64     `json:"seq" doc:"ordered within its operation"`
	At    time.Time `json:"at"`
	Step  string    `json:"step,omitempty"`
	Level string    `json:"level" enum:"info,warn,error"`
	Text  string    `json:"text"`
}

// Final reports whether the operation has succeeded, failed or been cancelled.
func (o *Operation) Final() bool {
	return o.State == Succeeded || o.State == Failed || o.State == Cancelled
}

// Subject returns the name of the operation's server, or else of its cluster.
func (o *Operation) Subject() string {
	for _, r := range []*Ref{o.Server, o.Cluster} {
		if r != nil && r.Name != "" {
			return r.Name
		}
		if r != nil {
			return r.ID
		}
	}
	return ""
}

// Err returns an *Error of kind OperationFailed if the operation failed or was cancelled, and nil otherwise.
func (o *Operation) Err() error {
	if o.State != Failed && o.State != Cancelled {
		return nil
	}
	e := &Error{Kind: OperationFailed, Message: strings.TrimSpace(o.Kind+" "+o.Subject()) + " " + o.State, Hint: o.Hint}
	if o.Step != "" {
		e.Message += fmt.Sprintf(" at %q", o.Step)
	}
	if o.Error != "" && o.State == Failed {
		e.Message += ": " + o.Error
	}
	if e.Hint == "" {
		e.Hint = fmt.Sprintf("talos-manager operation logs %s; talos-manager operation retry %s", o.ID, o.ID)
	}
	return e
}

// OperationFilter selects operations. Zero fields match everything; the default page size is 100.
type OperationFilter struct {
	States  []string `query:"state" doc:"any of these, comma-separated; active matches all non-final states" enum:"pending,running,waiting,asking,succeeded,failed,cancelled,active"`
	Server  string   `query:"server" doc:"name or id"`
	Cluster string   `query:"cluster" doc:"name or id"`
	Kind    string   `query:"kind" doc:"server.install, …"`
	Limit   int      `query:"limit" minimum:"1" maximum:"1000" default:"100"`
	Before  string   `query:"before" doc:"id of the last operation on the previous page"`
}

// Operations lists operations without their steps, newest first.
func (c *Client) Operations(ctx context.Context, f OperationFilter) (List[Operation], error) {
	q := queryParams{}.add("state", strings.Join(f.States, ",")).add("server", f.Server).add("cluster", f.Cluster).
		add("kind", f.Kind).addInt("limit", f.Limit).add("before", f.Before)
	return call[List[Operation]](ctx, c, http.MethodGet, apiPath("/operations"), url.Values(q), nil)
}

// Operation returns an operation with its steps.
func (c *Client) Operation(ctx context.Context, id string) (Operation, error) {
	return call[Operation](ctx, c, http.MethodGet, apiPath("/operations/%s", id), nil, nil)
}

// OperationLog returns an operation's log lines with a sequence number greater than after.
func (c *Client) OperationLog(ctx context.Context, id string, after int64) (List[LogLine], error) {
	q := queryParams{}.addInt("after", int(after))
	return call[List[LogLine]](ctx, c, http.MethodGet, apiPath("/operations/%s/log", id), url.Values(q), nil)
}

// CancelOperation stops an operation. It does not undo changes already made to the machine.
func (c *Client) CancelOperation(ctx context.Context, id string) (Operation, error) {
	return call[Operation](ctx, c, http.MethodPost, apiPath("/operations/%s/cancel", id), nil, nil)
}

// RetryOperation continues a failed or cancelled operation at the step where it stopped.
func (c *Client) RetryOperation(ctx context.Context, id string) (Operation, error) {
	return call[Operation](ctx, c, http.MethodPost, apiPath("/operations/%s/retry", id), nil, nil)
}

// RetryChange holds the options to change when an operation is retried. Nil fields stay unchanged.
type RetryChange struct {
	ImageSHA256 *string `json:"imageSHA256,omitempty" doc:"for an install: the checksum of the image file, hex; empty: unknown"`
}

// RetryOperationWith is like RetryOperation, but changes options first.
func (c *Client) RetryOperationWith(ctx context.Context, id string, change RetryChange) (Operation, error) {
	return call[Operation](ctx, c, http.MethodPost, apiPath("/operations/%s/retry", id), nil, change)
}

// StepSkip is the request for SkipStep.
type StepSkip struct {
	Step string `json:"step" minLength:"1" doc:"the operation's current step; if two requests race, one is rejected"`
}

// SkipStep skips the step at which an operation is waiting or has failed. Only some steps can be skipped.
func (c *Client) SkipStep(ctx context.Context, id, step string) (Operation, error) {
	return call[Operation](ctx, c, http.MethodPost, apiPath("/operations/%s/skip", id), nil, StepSkip{step})
}

// Answer is the request for ApproveOperation.
type Answer struct {
	Answer string `json:"answer" minLength:"1"`
}

// ApproveOperation answers the question that an operation asks.
func (c *Client) ApproveOperation(ctx context.Context, id, answer string) (Operation, error) {
	return call[Operation](ctx, c, http.MethodPost, apiPath("/operations/%s/approve", id), nil, Answer{answer})
}

// Outcome is the result of a bulk action for one operation.
type Outcome struct {
	Operation Operation `json:"operation" doc:"its current state, without its steps"`
	Error     *Error    `json:"error,omitempty" doc:"why the action was rejected; absent: it succeeded"`
}

// Several lists the operations of a bulk action.
type Several struct {
	Operations []string `json:"operations" minItems:"1" maxItems:"1000" doc:"ids; if one is invalid, nothing starts"`
}

// SeveralRetries is the request for RetryOperations.
type SeveralRetries struct {
	Several
	RetryChange
}

// SharedAnswer is the request for ApproveOperations.
type SharedAnswer struct {
	Several
	Answer string `json:"answer" minLength:"1" doc:"an answer that all of them accept: the shared field of their prompts"`
}

// OperationsAlike lists the operations that stopped for the same reason or ask the same question as this one, including this one.
func (c *Client) OperationsAlike(ctx context.Context, id string) (List[Operation], error) {
	return call[List[Operation]](ctx, c, http.MethodGet, apiPath("/operations/%s/alike", id), nil, nil)
}

// RetryOperations retries several operations. A rejected retry does not prevent the others, and an operation that was already
// retried is not retried twice.
func (c *Client) RetryOperations(ctx context.Context, change RetryChange, ids ...string) (List[Outcome], error) {
	return c.callBulk(ctx, "/operations/retry", SeveralRetries{Several{ids}, change})
}

// ApproveOperations gives the same answer to several operations.
func (c *Client) ApproveOperations(ctx context.Context, answer string, ids ...string) (List[Outcome], error) {
	return c.callBulk(ctx, "/operations/approve", SharedAnswer{Several{ids}, answer})
}

func (c *Client) callBulk(ctx context.Context, path string, request any) (List[Outcome], error) {
	l, err := call[List[Outcome]](ctx, c, http.MethodPost, apiPath(path), nil, request)
	for _, o := range l.Items {
		if o.Error != nil {
			o.Error.Status = http.StatusOK // the request itself succeeded
		}
	}
	return l, err
}
