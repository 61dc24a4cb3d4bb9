package up

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/base/lists"
	"github.com/talos-manager/talos-manager/internal/cli/progress"
	"github.com/talos-manager/talos-manager/internal/cli/term"
	"github.com/talos-manager/talos-manager/internal/fleet"
)

// installAnswers holds the values of --answer. A serial number counts for one server only, because virtual disks of different
// servers may have the same.
type installAnswers struct {
	shared   []string            // answers that lose nothing, for all servers
	byServer map[string][]string // by the name as given, and by ID after resolveAnswers
}

func parseInstallAnswers(values []string) (installAnswers, error) {
	a := installAnswers{byServer: map[string][]string{}}
	for _, value := range values {
		server, answer, _ := strings.Cut(value, "=")
		switch {
		case value == fleet.AnswerSmallest || value == fleet.AnswerHide:
			a.shared = append(a.shared, value)
		case server != "" && answer != "":
			a.byServer[server] = append(a.byServer[server], answer)
		default:
			return a, &term.UsageError{Text: fmt.Sprintf("--answer: %q does not specify a server", value), Hint: "use --answer SERVER=SERIAL, --answer smallest or --answer hide"}
		}
	}
	return a, nil
}

func (u *upRun) resolveAnswers(ctx context.Context) error {
	byID := map[string][]string{}
	for name, answers := range u.answers.byServer {
		s, err := u.findServer(ctx, name)
		if err != nil {
			return err
		}
		byID[s.ID] = append(byID[s.ID], answers...)
	}
	u.answers.byServer = byID
	return nil
}

func (a *installAnswers) hasAnyFor(serverID string) bool {
	return len(a.shared)+len(a.byServer[serverID]) > 0
}

// find returns the answer to a server's question, or "". A choice takes the first given answer that fits. A confirmation needs
// every disk that it names.
func (a *installAnswers) find(serverID string, q client.Question) string {
	given := a.byServer[serverID]
	switch {
	case q.All && !slices.ContainsFunc(q.Answers, func(needed string) bool { return !slices.Contains(given, needed) }):
		return strings.Join(q.Answers, " ")
	case !q.All:
		if i := slices.IndexFunc(given, func(answer string) bool { return slices.Contains(q.Answers, answer) }); i >= 0 {
			return given[i]
		}
		if len(given) > 0 { // a mistyped serial number must not choose another disk
			return ""
		}
	}
	if slices.Contains(a.shared, q.Shared) {
		return q.Shared
	}
	return ""
}

// answerQuestions answers the installs that ask. Without a terminal, it answers what it can and reports the rest.
func (u *upRun) answerQuestions(ctx context.Context, installs []progress.Operation) error {
	var unanswered []error
	for _, install := range installs {
		if install.Final() || isOrderOperation(install) {
			continue
		}
		o, err := u.client.Operation(ctx, install.ID)
		if err != nil {
			return err
		}
		if o.State != client.Asking || progress.AwaitsApproval(o) {
			continue
		}
		if o.Asked == nil { // from an earlier release
			o.Asked = &client.Question{}
		}

		switch answer := u.answers.find(o.Server.ID, *o.Asked); {
		case answer != "":
			err = progress.SendAnswer(ctx, u.client, o, answer)
		case u.IsInteractive():
			err = u.askAndRemember(ctx, o)
		default:
			unanswered = append(unanswered, unansweredError(o.Subject(), o.Question, answerHint(o)))
		}
		if err != nil {
			return err
		}
	}
	return errors.Join(unanswered...)
}

func unansweredError(server, question, hint string) error {
	return &progress.NeedsInputError{Text: fmt.Sprintf("the install of %s needs input, but there is no terminal:\n%s", server, question), Hint: hint}
}

// answerHint names the flags that answer a question.
func answerHint(o client.Operation) string {
	q := o.Asked
	flags := lists.Map(q.Answers, func(answer string) string { return "--answer " + term.QuoteForShell(o.Server.Arg()+"="+answer) })
	switch {
	case q.Shared != "":
		return "add --answer " + q.Shared + ", which loses no data"
	case len(flags) == 0:
		return "run this again in a terminal"
	case !progress.IsDiskChoice(*q):
		return "to confirm, add " + strings.Join(flags, " ")
	}
	return "to select and erase a disk, add " + strings.Join(flags, " or ")
}

// askAndRemember asks at the terminal, and keeps an answer that counts for all servers.
func (u *upRun) askAndRemember(ctx context.Context, o client.Operation) error {
	typed, err := u.Asker.AskAtTerminal(ctx, u.client, o)
	if errors.Is(err, progress.ErrUnanswered) {
		return &progress.NeedsInputError{
			Text: fmt.Sprintf("the install of %s needs input, and has deleted nothing", o.Subject()),
			Hint: fmt.Sprintf("%s. To cancel: talos-manager operation cancel %s", u.continueHint(), o.ID),
		}
	}
	if typed != "" && typed == o.Asked.Shared {
		u.answers.shared = append(u.answers.shared, typed)
	}
	return err
}
