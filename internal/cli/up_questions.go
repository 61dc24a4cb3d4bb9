package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/talos-manager/talos-manager/client"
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
			return a, &usageError{text: fmt.Sprintf("--answer: %q names no server", value), hint: "write --answer SERVER=SERIAL, --answer smallest or --answer hide"}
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
func (u *upRun) answerQuestions(ctx context.Context, installs []watchedOperation) error {
	var unanswered []error
	for _, install := range installs {
		if install.Final() {
			continue
		}
		o, err := u.client.Operation(ctx, install.ID)
		if err != nil {
			return err
		}
		if o.State != client.Asking {
			continue
		}
		if o.Asked == nil { // from an earlier release
			o.Asked = &client.Question{}
		}

		switch answer := u.answers.find(o.Server.ID, *o.Asked); {
		case answer != "":
			err = u.approve(ctx, o, answer)
		case u.isInteractive():
			err = u.askAtTerminal(ctx, o)
		default:
			unanswered = append(unanswered, unansweredError(o.Subject(), o.Question, answerHint(o)))
		}
		if err != nil {
			return err
		}
	}
	return errors.Join(unanswered...)
}

// approve sends an answer, unless somebody else has answered meanwhile: it must not count for a question that nobody saw.
func (u *upRun) approve(ctx context.Context, asked client.Operation, answer string) error {
	now, err := u.client.Operation(ctx, asked.ID)
	if err != nil || now.State != client.Asking || now.Question != asked.Question {
		return err
	}
	if _, err = u.client.ApproveOperation(ctx, asked.ID, answer); hasKind(err, client.Conflict) {
		return nil
	}
	return err
}

func unansweredError(server, question, hint string) error {
	return fleet.Errorf(fleet.Refused, "the install of %s has a question, and nobody is at a terminal:\n%s", server, question).WithHint("%s", hint)
}

// answerHint names the flags that answer a question.
func answerHint(o client.Operation) string {
	q := o.Asked
	flags := mapSlice(q.Answers, func(answer string) string { return "--answer " + quoteForShell(o.Server.Arg()+"="+answer) })
	switch {
	case q.Shared != "":
		return "add --answer " + q.Shared + ", which loses nothing"
	case len(flags) == 0:
		return "run this again at a terminal"
	case !isDiskChoice(*q):
		return "if you want that, add " + strings.Join(flags, " ")
	}
	return "to choose a disk and delete what is on it, add " + strings.Join(flags, " or ")
}

// askAtTerminal asks until the manager accepts the answer.
func (u *upRun) askAtTerminal(ctx context.Context, o client.Operation) error {
	q := *o.Asked
	text, question := describeQuestion(o)
	u.notef("\n%s", stripControlChars(text))
	for {
		typed, err := u.promptOptional(ctx, question)
		if err != nil {
			return err
		}
		answer := translateAnswer(q, typed)
		if answer == "" {
			return fleet.Errorf(fleet.Refused, "the install of %s waits for an answer, and has deleted nothing", o.Subject()).
				WithHint("%s. To give up: talos-manager operation cancel %s", u.continueHint(), o.ID)
		}

		err = u.approve(ctx, o, answer)
		if !hasKind(err, client.Invalid) && !hasKind(err, client.Refused) {
			if err == nil && typed == q.Shared {
				u.answers.shared = append(u.answers.shared, typed)
			}
			u.notef("")
			return err
		}
		u.notef("%s", stripControlChars(err.Error()))
	}
}

func isDiskChoice(q client.Question) bool { return len(q.Disks) > 0 && !q.All }

// translateAnswer turns Enter into the smallest disk, and a number of the list into its disk, if that disk is blank. A disk with
// data has no number: the install takes the serial number that chooses it as the confirmation, too.
func translateAnswer(q client.Question, typed string) string {
	if !isDiskChoice(q) || slices.Contains(q.Answers, typed) {
		return typed
	}
	if n, err := strconv.Atoi(typed); err == nil && n >= 1 && n <= len(q.Disks) && hasNumber(q, q.Disks[n-1]) {
		return q.Disks[n-1].Name
	}
	return cmp.Or(typed, q.Shared)
}

func hasNumber(q client.Question, d client.AskedDisk) bool { return isDiskChoice(q) && !d.Lost }

// describeQuestion returns the text of an install's question, and the prompt below it.
func describeQuestion(o client.Operation) (text, prompt string) {
	q, server := *o.Asked, o.Subject()
	if len(q.Disks) == 0 {
		return server + " asks: " + o.Question, "Answer: "
	}

	title, help, prompt := q.Title+":", "To agree, type "+strings.Join(q.Answers, " ")+". Enter stops.", "Serial number: "
	switch {
	case isDiskChoice(q):
		title, help, prompt = "Which disk of "+server+" gets Talos?", describeDiskAnswers(q), "Disk of "+server+": "
	case q.Shared != "":
		help, prompt = "No data is deleted. To agree for all servers, type "+q.Shared+". Enter stops.", "Answer: "
	}
	return wrapText(title, maxTextWidth) + "\n" + formatAskedDisks(q) + wrapText(help, maxTextWidth), prompt
}

func describeDiskAnswers(q client.Question) string {
	var help []string
	if slices.ContainsFunc(q.Disks, func(d client.AskedDisk) bool { return !d.Lost }) {
		help = append(help, "Choose a blank disk by its number in the list.")
	}
	if slices.ContainsFunc(q.Disks, func(d client.AskedDisk) bool { return d.Lost }) {
		help = append(help, "To delete a disk's data and use it, type its serial number.")
	}
	if q.Shared == "" {
		return strings.Join(append(help, "Enter stops."), " ")
	}
	return strings.Join(append(help, "Enter takes the smallest blank one; the answer "+q.Shared+" does so on all servers."), " ")
}

func formatAskedDisks(q client.Question) string {
	const indent = "     "
	var b strings.Builder
	for i, d := range q.Disks {
		label := ""
		if hasNumber(q, d) {
			label = strconv.Itoa(i + 1)
		}
		contents := strings.Join(d.Becomes, "; ")
		switch {
		case d.Lost:
			contents = "ALL OF THIS IS LOST: " + contents
		case contents == "":
			contents = "blank"
		}
		fmt.Fprintf(&b, "%3s  serial number %s, %s, %s\n", label, d.Name, formatBytes(d.Disk.SizeBytes), d.Disk.Model)
		fmt.Fprintf(&b, "%s%s\n", indent, strings.ReplaceAll(wrapText(contents, maxTextWidth-len(indent)), "\n", "\n"+indent))
	}
	return b.String()
}
