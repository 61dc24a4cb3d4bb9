package cli

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/base/lists"
	"github.com/talos-manager/talos-manager/internal/base/wait"
	"github.com/talos-manager/talos-manager/internal/cli/term"
)

// An operation needs a person if it asks a question or is paused. A command that waits for it, or for an operation that depends on
// it, asks at a terminal. Without one it ends with exit code 11, and the operation keeps waiting.

// personPollInterval is how often a waiting command looks for operations that need a person and that it does not follow itself.
const personPollInterval = 2 * time.Second

// needsPersonError means that an operation has begun, and waits for a person.
type needsPersonError struct{ text, hint string }

func (e *needsPersonError) Error() string { return e.text }

// followFunc shows operations until they or ctx end, and passes on their events. Another call continues where it ended.
type followFunc func(ctx context.Context, onEvent func(client.Event)) error

// followAndAsk follows the operations with these IDs to their end, and has the user settle what they need on the way.
func (p *program) followAndAsk(ctx context.Context, c *client.Client, ids []string, follow followFunc) error {
	for {
		blockers, err := p.followUntilBlocked(ctx, c, ids, follow)
		if len(blockers) == 0 {
			return err
		}
		if err := p.askAboutBlockers(ctx, c, blockers, ids); err != nil {
			return err
		}
	}
}

// askAboutBlockers asks the user about each operation. followed are the IDs that the command waits for.
func (p *program) askAboutBlockers(ctx context.Context, c *client.Client, blockers []client.Operation, followed []string) error {
	if !p.IsInteractive() || !term.IsTerminal(p.Err) { // nobody would see the question
		return errors.Join(lists.Map(blockers, func(o client.Operation) error { return newNeedsPersonError(o, followed, "nobody is at a terminal") })...)
	}
	for _, o := range blockers {
		if awaitsApproval(o) {
			p.announceApproval(o)
			continue
		}
		if o.Asked != nil && slices.Contains(p.sharedAnswers, o.Asked.Shared) {
			if err := sendAnswer(ctx, c, o, o.Asked.Shared); err != nil {
				return err
			}
			continue
		}
		typed, err := p.askAtTerminal(ctx, c, o)
		if typed != "" && o.Asked != nil && typed == o.Asked.Shared {
			p.sharedAnswers = append(p.sharedAnswers, typed)
		}
		if errors.Is(err, errUnanswered) {
			o.Question = "" // it is on the screen
			return newNeedsPersonError(o, followed, "you gave no answer")
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// followUntilBlocked calls follow, and interrupts it to return the operations that need a person.
func (p *program) followUntilBlocked(ctx context.Context, c *client.Client, ids []string, follow followFunc) (blockers []client.Operation, err error) {
	ctx, cancel := context.WithCancel(ctx)
	check := make(chan struct{}, 1)
	var checker sync.WaitGroup
	checker.Go(func() {
		var tick <-chan time.Time // starts with the first state, which follows the log so far
		for len(blockers) == 0 {
			select {
			case <-ctx.Done():
				return
			case <-check:
			case <-tick:
			}
			blockers, _ = listBlockers(ctx, c, ids) // follow reports an outage
			blockers = slices.DeleteFunc(blockers, p.isAnnounced)
			tick = time.After(personPollInterval)
		}
		cancel()
	})

	var started sync.Once
	requestCheck := func() {
		select {
		case check <- struct{}{}:
		default:
		}
	}
	err = follow(ctx, func(e client.Event) {
		if e.Operation == nil || e.Operation.Final() {
			return
		}
		if started.Do(requestCheck); e.Operation.State == client.Asking {
			requestCheck()
		}
	})
	cancel()
	checker.Wait()
	if err == nil { // all have ended meanwhile
		return nil, nil
	}
	return blockers, err
}

// listBlockers returns the operations that need a person before those with these IDs can end.
func listBlockers(ctx context.Context, c *client.Client, ids []string) (blockers []client.Operation, err error) {
	l, err := c.Blockers(ctx)
	if isMissingRoute(err) { // an earlier release shows only which of them ask themselves
		var asking client.List[client.Operation]
		asking, err = c.Operations(ctx, client.OperationFilter{States: []string{client.Asking}, Limit: searchedOperations})
		l.Items = lists.Map(asking.Items, func(o client.Operation) client.Blocker { return client.Blocker{Operation: o, Blocks: []string{o.ID}} })
	}
	for _, b := range l.Items {
		if slices.ContainsFunc(b.Blocks, func(id string) bool { return slices.Contains(ids, id) }) {
			blockers = append(blockers, b.Operation)
		}
	}
	return blockers, err
}

// newNeedsPersonError says what o waits for, and how to give it that.
func newNeedsPersonError(o client.Operation, followed []string, why string) error {
	e := &needsPersonError{
		text: fmt.Sprintf("%s %s has a question, and %s\n%s", o.Kind, o.Subject(), why, term.WrapText(o.Question, term.MaxTextWidth)),
		hint: "talos-manager operation approve " + o.ID + " --answer …",
	}
	if o.State != client.Asking {
		e.text = fmt.Sprintf("%s %s is paused, and %s", o.Kind, o.Subject(), why)
		e.hint = "talos-manager rollout resume " + o.ID
	}
	if awaitsApproval(o) {
		e.text = fmt.Sprintf("%s %s waits for a second person\n%s", o.Kind, o.Subject(), term.WrapText(o.Question, term.MaxTextWidth))
		e.hint = approvalHint(o.ID)
	}
	e.hint += "\nthen follow it: " + followCommand(followed)
	return e
}

var (
	errUnanswered       = errors.New("no answer")
	errSettledElsewhere = errors.New("somebody else has settled it")
)

// askAtTerminal asks until the manager accepts the answer, and returns what the user typed. It returns errUnanswered if the user
// gives none, and nothing if somebody else was faster.
func (p *program) askAtTerminal(ctx context.Context, c *client.Client, o client.Operation) (typed string, err error) {
	if waits, err := stillWaits(ctx, c, o); err != nil || !waits {
		return "", err
	}
	if o.Asked == nil { // paused, or from an earlier release
		o.Asked = &client.Question{}
	}
	text, question := describeQuestion(o)
	p.DiscardTypeAhead()
	p.Notef("\n%s", term.StripControlChars(text))
	defer p.Notef("")

	for {
		typed, err := p.promptWhileWaiting(ctx, c, o, question)
		answer := translateAnswer(*o.Asked, typed)
		switch {
		case errors.Is(err, errSettledElsewhere):
			p.Notef("%v", err)
			return "", nil
		case errors.Is(err, term.ErrNoAnswer), err == nil && answer == "":
			return "", errUnanswered
		case err != nil:
			return "", err
		}

		err = sendAnswer(ctx, c, o, answer)
		if !hasKind(err, client.Invalid) && !hasKind(err, client.Refused) {
			return typed, err
		}
		p.Notef("%s", term.StripControlChars(err.Error()))
	}
}

// promptWhileWaiting prompts until o no longer waits for this answer, which may come from a page or another terminal.
func (p *program) promptWhileWaiting(ctx context.Context, c *client.Client, o client.Operation, question string) (string, error) {
	ctx, cancel := context.WithCancelCause(ctx)
	var checker sync.WaitGroup
	defer checker.Wait()
	defer cancel(nil)
	checker.Go(func() {
		_ = wait.Until(ctx, "another answer", personPollInterval, func(ctx context.Context) (bool, error) {
			waits, err := stillWaits(ctx, c, o)
			return err == nil && !waits, nil
		})
		cancel(errSettledElsewhere) // without effect if ctx has ended
	})

	typed, err := p.PromptOptional(ctx, question)
	if ctx.Err() != nil {
		return "", context.Cause(ctx)
	}
	return typed, err
}

// stillWaits reports whether an operation needs the same of a person as it did.
func stillWaits(ctx context.Context, c *client.Client, was client.Operation) (bool, error) {
	now, err := c.Operation(ctx, was.ID)
	if was.State != client.Asking { // a paused roll-out runs for a moment at each of its checks
		return now.Resumable && now.WaitingFor == was.WaitingFor, err
	}
	return now.State == client.Asking && now.Question == was.Question, err
}

// answerResume is what the user types to resume a paused roll-out.
const answerResume = "resume"

// sendAnswer answers o, unless somebody else has meanwhile: the answer must not count for a question that nobody saw.
func sendAnswer(ctx context.Context, c *client.Client, o client.Operation, answer string) error {
	waits, err := stillWaits(ctx, c, o)
	switch {
	case err != nil || !waits:
		return err
	case o.State == client.Asking:
		_, err = c.ApproveOperation(ctx, o.ID, answer)
	case answer == answerResume:
		_, err = c.ResumeOperation(ctx, o.ID)
	default:
		return &client.Error{Kind: client.Invalid, Message: fmt.Sprintf("%q is not %s", answer, answerResume)}
	}
	if hasKind(err, client.Conflict) {
		return nil
	}
	return err
}
