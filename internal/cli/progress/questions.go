package progress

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
	"github.com/talos-manager/talos-manager/internal/cli/clierr"
	"github.com/talos-manager/talos-manager/internal/cli/term"
)

// An operation needs a person if it asks a question or is paused. A command that waits for it, or for an operation that depends on
// it, asks at a terminal. Without one it ends with exit code 11, and the operation keeps waiting.

// personPollInterval is how often a waiting command looks for operations that need a person and that it does not follow itself.
const personPollInterval = 2 * time.Second

// NeedsInputError means that an operation has begun, and waits for a person.
type NeedsInputError struct{ Text, Hint string }

func (e *NeedsInputError) Error() string { return e.Text }

// SearchedOperations is how many of the newest operations are searched. It is the manager's largest page.
const SearchedOperations = 1000

// Asker prompts for the input that operations need. It remembers the answers of one command.
type Asker struct {
	*term.Terminal

	sharedAnswers      []string // answers that the user gave for all servers, such as "smallest"
	announcedApprovals []string // operations, with their question, that the user knows to wait for a second person
}

// FollowFunc shows operations until they or ctx end, and passes on their events. Another call continues where it ended.
type FollowFunc func(ctx context.Context, onEvent func(client.Event)) error

// FollowAndAsk follows the operations with these IDs to their end, and has the user settle what they need on the way.
func (a *Asker) FollowAndAsk(ctx context.Context, c *client.Client, ids []string, follow FollowFunc) error {
	for {
		blockers, err := a.FollowUntilBlocked(ctx, c, ids, follow)
		if len(blockers) == 0 {
			return err
		}
		if err := a.AskAboutBlockers(ctx, c, blockers, ids); err != nil {
			return err
		}
	}
}

// AskAboutBlockers asks the user about each operation. followed are the IDs that the command waits for.
func (a *Asker) AskAboutBlockers(ctx context.Context, c *client.Client, blockers []client.Operation, followed []string) error {
	if !a.IsInteractive() || !term.IsTerminal(a.Err) { // nobody would see the question
		return errors.Join(lists.Map(blockers, func(o client.Operation) error { return newNeedsPersonError(o, followed, "there is no terminal") })...)
	}
	for _, o := range blockers {
		if AwaitsApproval(o) {
			a.announceApproval(o)
			continue
		}
		if o.Asked != nil && slices.Contains(a.sharedAnswers, o.Asked.Shared) {
			if err := SendAnswer(ctx, c, o, o.Asked.Shared); err != nil {
				return err
			}
			continue
		}
		typed, err := a.AskAtTerminal(ctx, c, o)
		if typed != "" && o.Asked != nil && typed == o.Asked.Shared {
			a.sharedAnswers = append(a.sharedAnswers, typed)
		}
		if errors.Is(err, ErrUnanswered) {
			o.Question = "" // it is on the screen
			return newNeedsPersonError(o, followed, "no answer was entered")
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// FollowUntilBlocked calls follow, and interrupts it to return the operations that need a person.
func (a *Asker) FollowUntilBlocked(ctx context.Context, c *client.Client, ids []string, follow FollowFunc) (blockers []client.Operation, err error) {
	ctx, cancel := context.WithCancel(ctx)
	check := make(chan struct{}, 1)
	var caughtUp sync.Map // by operation ID: true if its stream has reached a question, or its end
	isAheadOfStream := func(o client.Operation) bool {
		reached, _ := caughtUp.Load(o.ID)
		return o.State == client.Asking && slices.Contains(ids, o.ID) && reached != true
	}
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
			blockers = slices.DeleteFunc(blockers, a.isAnnounced)
			if slices.ContainsFunc(blockers, isAheadOfStream) { // interrupting now would hide its last lines and its state
				blockers = nil
			}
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
		if e.Operation == nil {
			return
		}
		asks, ended := e.Operation.State == client.Asking, e.Operation.Final()
		if caughtUp.Store(e.Operation.ID, asks || ended); ended {
			return
		}
		if started.Do(requestCheck); asks {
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
	if clierr.IsMissingRoute(err) { // an earlier release shows only which of them ask themselves
		var asking client.List[client.Operation]
		asking, err = c.Operations(ctx, client.OperationFilter{States: []string{client.Asking}, Limit: SearchedOperations})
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
	e := &NeedsInputError{
		Text: fmt.Sprintf("%s %s needs input, but %s\n%s", o.Kind, o.Subject(), why, term.WrapText(o.Question, term.MaxTextWidth)),
		Hint: "talos-manager operation approve " + o.ID + " --answer …",
	}
	if o.State != client.Asking {
		e.Text = fmt.Sprintf("%s %s is paused, and %s", o.Kind, o.Subject(), why)
		e.Hint = "talos-manager rollout resume " + o.ID
	}
	if AwaitsApproval(o) {
		e.Text = fmt.Sprintf("%s %s is awaiting approval\n%s", o.Kind, o.Subject(), term.WrapText(o.Question, term.MaxTextWidth))
		e.Hint = ApprovalHint(o.ID)
	}
	e.Hint += "\nthen follow it: " + FollowCommand(followed)
	return e
}

var (
	// ErrUnanswered means that the user left a question open.
	ErrUnanswered       = errors.New("no answer")
	errSettledElsewhere = errors.New("someone else has already answered")
)

// AskAtTerminal asks until the manager accepts the answer, and returns what the user typed. It returns ErrUnanswered if the user
// gives none, and nothing if somebody else was faster.
func (a *Asker) AskAtTerminal(ctx context.Context, c *client.Client, o client.Operation) (typed string, err error) {
	if waits, err := StillWaits(ctx, c, o); err != nil || !waits {
		return "", err
	}
	if o.Asked == nil { // paused, or from an earlier release
		o.Asked = &client.Question{}
	}
	text, question := describeQuestion(o)
	a.DiscardTypeAhead()
	a.Notef("\n%s", term.StripControlChars(text))
	defer a.Notef("")

	for {
		typed, err := a.promptWhileWaiting(ctx, c, o, question)
		answer := translateAnswer(*o.Asked, typed)
		switch {
		case errors.Is(err, errSettledElsewhere):
			a.Notef("%v", err)
			return "", nil
		case errors.Is(err, term.ErrNoAnswer), err == nil && answer == "":
			return "", ErrUnanswered
		case err != nil:
			return "", err
		}

		err = SendAnswer(ctx, c, o, answer)
		if !clierr.HasKind(err, client.Invalid) && !clierr.HasKind(err, client.Refused) {
			return typed, err
		}
		a.Notef("%s", term.StripControlChars(err.Error()))
	}
}

// promptWhileWaiting prompts until o no longer waits for this answer, which may come from a page or another terminal.
func (a *Asker) promptWhileWaiting(ctx context.Context, c *client.Client, o client.Operation, question string) (string, error) {
	ctx, cancel := context.WithCancelCause(ctx)
	var checker sync.WaitGroup
	defer checker.Wait()
	defer cancel(nil)
	checker.Go(func() {
		_ = wait.Until(ctx, "another answer", personPollInterval, func(ctx context.Context) (bool, error) {
			waits, err := StillWaits(ctx, c, o)
			return err == nil && !waits, nil
		})
		cancel(errSettledElsewhere) // without effect if ctx has ended
	})

	typed, err := a.PromptOptional(ctx, question)
	if ctx.Err() != nil {
		return "", context.Cause(ctx)
	}
	return typed, err
}

// StillWaits reports whether an operation needs the same of a person as it did.
func StillWaits(ctx context.Context, c *client.Client, was client.Operation) (bool, error) {
	now, err := c.Operation(ctx, was.ID)
	if was.State != client.Asking { // a paused roll-out runs for a moment at each of its checks
		return now.Resumable && now.WaitingFor == was.WaitingFor, err
	}
	return now.State == client.Asking && now.Question == was.Question, err
}

// answerResume is what the user types to resume a paused roll-out.
const answerResume = "resume"

// SendAnswer answers o, unless somebody else has meanwhile: the answer must not count for a question that nobody saw.
func SendAnswer(ctx context.Context, c *client.Client, o client.Operation, answer string) error {
	waits, err := StillWaits(ctx, c, o)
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
	if clierr.HasKind(err, client.Conflict) {
		return nil
	}
	return err
}
