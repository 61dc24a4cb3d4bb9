package client

import (
	"context"
	"fmt"
	"net/http"
	"strings"
	"time"
)

// The states of an operation. The last three are final.
const (
	Pending   = "pending"   // nobody took it up yet
	Running   = "running"   // a step is being done
	Waiting   = "waiting"   // for the world
	Asking    = "asking"    // for a person
	Succeeded = "succeeded" // done
	Failed    = "failed"    // may be retried
	Cancelled = "cancelled" // by a person; may be retried
)

// Skipped is the state of a step that a person had left out; no operation is in it.
const Skipped = "skipped"

// Operation is something being done to machines: a list of named steps with a log.
type Operation struct {
	ID         string    `json:"id"`
	Kind       string    `json:"kind" doc:"server.rescue, server.install, cluster.bootstrap, …"`
	Server     *Ref      `json:"server,omitempty"`
	Cluster    *Ref      `json:"cluster,omitempty"`
	Parent     string    `json:"parent,omitempty" doc:"id of the operation it belongs to"`
	Actor      string    `json:"actor" doc:"who asked for it"`
	State      string    `json:"state" enum:"pending,running,waiting,asking,succeeded,failed,cancelled"`
	Step       string    `json:"step,omitempty" doc:"name of the step it stands at"`
	Steps      []Step    `json:"steps,omitempty" doc:"not in lists"`
	WaitingFor string    `json:"waitingFor,omitempty" doc:"while waiting"`
	WaitUntil  time.Time `json:"waitUntil,omitzero" doc:"when it checks again, while it waits"`
	Question   string    `json:"question,omitempty" doc:"while asking"`
	Asked      *Question `json:"asked,omitempty" doc:"the question as facts, while asking"`
	Error      string    `json:"error,omitempty" doc:"when failed, or of the attempt that is being retried"`
	Hint       string    `json:"hint,omitempty" doc:"what to do about the error"`
	Cause      *Cause    `json:"cause,omitempty" doc:"of the error, as data; absent if an earlier release stopped there"`
	Outcome    string    `json:"outcome,omitempty" doc:"when it succeeded only in part, as a drain that left pods on the node"`
	Progress   *Progress `json:"progress,omitempty" doc:"of the step it stands at"`
	Nodes      []Rolled  `json:"nodes,omitempty" doc:"of a roll-out, in their order; not in lists"`
	Skippable  string    `json:"skippable,omitempty" doc:"what is not done if the step it stands at is skipped, while that can be asked for; not in lists"`
	CreatedAt  time.Time `json:"createdAt"`
	UpdatedAt  time.Time `json:"updatedAt"`
	FinishedAt time.Time `json:"finishedAt,omitzero"`
}

// Question is what an operation asks, for who shows it in words of their own.
type Question struct {
	Title   string      `json:"title" doc:"its first sentence"`
	Disks   []AskedDisk `json:"disks,omitempty" doc:"that it is about, or among which to choose"`
	Answers []string    `json:"answers,omitempty" doc:"that are accepted; absent: any is"`
	All     bool        `json:"all,omitempty" doc:"the answer has to name each of the answers, not one"`
	Shared  string      `json:"shared,omitempty" doc:"a word that answers this question and others like it: smallest (the smallest disk, which is blank) or hide (leftovers on other disks are hidden, nothing is lost)"`
}

// AskedDisk is a disk that a question is about.
type AskedDisk struct {
	Name    string   `json:"name" doc:"by which an answer calls it: its serial number, if it has one"`
	Disk    Disk     `json:"disk"`
	Lost    bool     `json:"lost,omitempty" doc:"everything on it is lost"`
	Becomes []string `json:"becomes,omitempty" doc:"what is on it, and what becomes of that"`
}

// Cause is why an operation stopped, for programs, and for who shows it in words of their own.
type Cause struct {
	Code    string   `json:"code,omitempty" doc:"stays the same in later releases: rescue-silent, checksum, no-disk, …"`
	Title   string   `json:"title,omitempty" doc:"what the code means, in a few words"`
	Disks   []Disk   `json:"disks,omitempty" doc:"that it is about, or of which none will do"`
	Servers []string `json:"servers,omitempty" doc:"other servers that it is about, by name"`
	Address string   `json:"address,omitempty" doc:"that does not answer, or where somebody else does"`
	Ways    []Way    `json:"ways,omitempty" doc:"on, as the hint has them"`
}

// Way is one thing that a person can do to go on.
type Way struct {
	Do      string `json:"do,omitempty" doc:"noun and verb of the command, as server install; absent if another program does it"`
	About   string `json:"about,omitempty" doc:"the server, cluster or account by name, the operation by id"`
	Command string `json:"command" doc:"all of it, as a terminal takes it"`
}

// Progress of a step.
type Progress struct {
	Done  int64  `json:"done"`
	Total int64  `json:"total" doc:"0 if unknown"`
	Unit  string `json:"unit,omitempty" doc:"bytes, …"`
}

// Step of an operation.
type Step struct {
	Name       string    `json:"name"`
	State      string    `json:"state" enum:"pending,running,waiting,asking,succeeded,failed,cancelled,skipped"`
	Attempts   int       `json:"attempts,omitempty"`
	StartedAt  time.Time `json:"startedAt,omitzero"`
	FinishedAt time.Time `json:"finishedAt,omitzero"`
	Error      string    `json:"error,omitempty"`
}

// LogLine is a line of an operation's log.
type LogLine struct {
	Seq   int64     `json:"seq" doc:"ordered within its operation"`
	At    time.Time `json:"at"`
	Step  string    `json:"step,omitempty"`
	Level string    `json:"level" enum:"info,warn,error"`
	Text  string    `json:"text"`
}

// Final says whether nothing more happens by itself.
func (o *Operation) Final() bool {
	return o.State == Succeeded || o.State == Failed || o.State == Cancelled
}

// Subject names what it is done to: the server, or else the cluster.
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

// Err is nil unless the operation failed or was cancelled; then it is an *Error of kind OperationFailed.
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

// OperationFilter chooses operations; zero fields choose all, of which a page has 100.
type OperationFilter struct {
	States  []string `query:"state" doc:"any of these, comma-separated; active stands for all that are not final" enum:"pending,running,waiting,asking,succeeded,failed,cancelled,active"`
	Server  string   `query:"server" doc:"name or id"`
	Cluster string   `query:"cluster" doc:"name or id"`
	Kind    string   `query:"kind" doc:"server.install, …"`
	Limit   int      `query:"limit" minimum:"1" maximum:"1000" default:"100"`
	Before  string   `query:"before" doc:"id of the last operation of the page before"`
}

// Operations lists operations without their steps, newest first.
func (c *Client) Operations(ctx context.Context, f OperationFilter) (l List[Operation], err error) {
	q := set{}.add("state", strings.Join(f.States, ",")).add("server", f.Server).add("cluster", f.Cluster).
		add("kind", f.Kind).number("limit", f.Limit).add("before", f.Before)
	return l, c.call(ctx, http.MethodGet, at("/operations"), (map[string][]string)(q), nil, &l)
}

// Operation reads one with its steps.
func (c *Client) Operation(ctx context.Context, id string) (o Operation, err error) {
	return o, c.call(ctx, http.MethodGet, at("/operations/%s", id), nil, nil, &o)
}

// OperationLog reads the lines of a log after the line of this number.
func (c *Client) OperationLog(ctx context.Context, id string, after int64) (l List[LogLine], err error) {
	return l, c.call(ctx, http.MethodGet, at("/operations/%s/log", id), (map[string][]string)(set{}.number("after", int(after))), nil, &l)
}

// CancelOperation stops an operation. What was done to the machine stays done.
func (c *Client) CancelOperation(ctx context.Context, id string) (o Operation, err error) {
	return o, c.call(ctx, http.MethodPost, at("/operations/%s/cancel", id), nil, nil, &o)
}

// RetryOperation continues a failed or cancelled operation at the step where it stopped.
func (c *Client) RetryOperation(ctx context.Context, id string) (o Operation, err error) {
	return o, c.call(ctx, http.MethodPost, at("/operations/%s/retry", id), nil, nil, &o)
}

// RetryChange is what to change when an operation is tried again; what is absent stays.
type RetryChange struct {
	ImageSHA256 *string `json:"imageSHA256,omitempty" doc:"of an install: the checksum of the image file, hex; empty: unknown"`
}

// RetryOperationWith is RetryOperation with something changed.
func (c *Client) RetryOperationWith(ctx context.Context, id string, change RetryChange) (o Operation, err error) {
	return o, c.call(ctx, http.MethodPost, at("/operations/%s/retry", id), nil, change, &o)
}

// StepSkip asks for a step to be left out.
type StepSkip struct {
	Step string `json:"step" minLength:"1" doc:"the one that the operation stands at: of two who ask at once, one is refused"`
}

// SkipStep has an operation go on after the step that it waits or failed at. Only some may be left out.
func (c *Client) SkipStep(ctx context.Context, id, step string) (o Operation, err error) {
	return o, c.call(ctx, http.MethodPost, at("/operations/%s/skip", id), nil, StepSkip{step}, &o)
}

// Answer to the question of an operation.
type Answer struct {
	Answer string `json:"answer" minLength:"1"`
}

// ApproveOperation answers the question that an operation asks.
func (c *Client) ApproveOperation(ctx context.Context, id, answer string) (o Operation, err error) {
	return o, c.call(ctx, http.MethodPost, at("/operations/%s/approve", id), nil, Answer{answer}, &o)
}

// Outcome is what became of what was asked of one of several operations.
type Outcome struct {
	Operation Operation `json:"operation" doc:"as it stands now, without its steps"`
	Error     *Error    `json:"error,omitempty" doc:"why it was refused; absent: it is done"`
}

// Several names operations to do one thing to.
type Several struct {
	Operations []string `json:"operations" minItems:"1" maxItems:"1000" doc:"ids; if one is wrong, nothing starts"`
}

// SeveralRetries are operations to try again, with something changed in each.
type SeveralRetries struct {
	Several
	RetryChange
}

// SharedAnswer answers the questions of several operations.
type SharedAnswer struct {
	Several
	Answer string `json:"answer" minLength:"1" doc:"an answer that all of them accept: field shared of their questions"`
}

// OperationsAlike lists the operations that stopped for the same reason as this one, or ask the same, itself among them.
func (c *Client) OperationsAlike(ctx context.Context, id string) (l List[Operation], err error) {
	return l, c.call(ctx, http.MethodGet, at("/operations/%s/alike", id), nil, nil, &l)
}

// RetryOperations is RetryOperation for several. One that is refused does not keep the others from it; one that was taken up
// meanwhile is not taken up twice.
func (c *Client) RetryOperations(ctx context.Context, change RetryChange, ids ...string) (List[Outcome], error) {
	return c.several(ctx, "/operations/retry", SeveralRetries{Several{ids}, change})
}

// ApproveOperations is ApproveOperation for several that accept the same answer.
func (c *Client) ApproveOperations(ctx context.Context, answer string, ids ...string) (List[Outcome], error) {
	return c.several(ctx, "/operations/approve", SharedAnswer{Several{ids}, answer})
}

func (c *Client) several(ctx context.Context, path string, ask any) (l List[Outcome], err error) {
	err = c.call(ctx, http.MethodPost, at(path), nil, ask, &l)
	for _, o := range l.Items {
		if o.Error != nil {
			o.Error.Status = http.StatusOK // it was answered
		}
	}
	return l, err
}
