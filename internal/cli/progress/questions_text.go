package progress

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/cli/term"
	"github.com/talos-manager/talos-manager/internal/fleet"
)

// IsDiskChoice reports whether q asks for one of several disks.
func IsDiskChoice(q client.Question) bool { return len(q.Disks) > 0 && !q.All }

// translateAnswer turns Enter into the smallest disk, and a number of the list into its disk, if that disk is blank. A disk with
// data has no number: the install takes the serial number that chooses it as the confirmation, too.
func translateAnswer(q client.Question, typed string) string {
	if !IsDiskChoice(q) || slices.Contains(q.Answers, typed) {
		return typed
	}
	if n, err := strconv.Atoi(typed); err == nil && n >= 1 && n <= len(q.Disks) && hasNumber(q, q.Disks[n-1]) {
		return q.Disks[n-1].Name
	}
	return cmp.Or(typed, q.Shared)
}

func hasNumber(q client.Question, d client.AskedDisk) bool { return IsDiskChoice(q) && !d.Lost }

// describeQuestion returns the text of a question, and the prompt below it.
func describeQuestion(o client.Operation) (text, prompt string) {
	q, server := *o.Asked, o.Subject()
	if o.State != client.Asking {
		text = fmt.Sprintf("%s %s is waiting for %s.", o.Kind, server, o.WaitingFor)
		return term.WrapText(text+" To continue, type "+answerResume+". Press Enter to leave it paused.", term.MaxTextWidth), "Answer: "
	}
	if len(q.Disks) == 0 {
		return term.WrapText(server+" needs input: "+o.Question, term.MaxTextWidth), "Answer: "
	}

	title, help, prompt := q.Title+":", "To confirm, type "+strings.Join(q.Answers, " ")+". Press Enter to exit.", "Serial number: "
	switch {
	case IsDiskChoice(q):
		title, help, prompt = "Select the install disk for "+server+":", describeDiskAnswers(q), "Disk for "+server+": "
	case q.Shared != "":
		help, prompt = "No data is deleted. To confirm for all servers, type "+q.Shared+". Press Enter to exit.", "Answer: "
	}
	return term.WrapText(title, term.MaxTextWidth) + "\n" + formatAskedDisks(q) + term.WrapText(help, term.MaxTextWidth), prompt
}

func describeDiskAnswers(q client.Question) string {
	var help []string
	if slices.ContainsFunc(q.Disks, func(d client.AskedDisk) bool { return !d.Lost }) {
		help = append(help, "Choose a blank disk by its number in the list.")
	}
	if slices.ContainsFunc(q.Disks, func(d client.AskedDisk) bool { return d.Lost }) {
		help = append(help, "To erase a disk and use it, type its serial number.")
	}
	if q.Shared == "" {
		return strings.Join(append(help, "Press Enter to exit."), " ")
	}
	return strings.Join(append(help, "Press Enter for the smallest blank disk, or type "+q.Shared+" to use it on all servers."), " ")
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
			contents = "WILL BE ERASED: " + contents
		case contents == "":
			contents = "blank"
		}
		fmt.Fprintf(&b, "%3s  serial number %s, %s, %s\n", label, d.Name, fleet.FormatBytes(d.Disk.SizeBytes), d.Disk.Model)
		fmt.Fprintf(&b, "%s%s\n", indent, strings.ReplaceAll(term.WrapText(contents, term.MaxTextWidth-len(indent)), "\n", "\n"+indent))
	}
	return b.String()
}
