package fleet

import (
	"cmp"
	"slices"
	"strings"
)

// Question is what an operation asks a person. It has the full text, and structured fields for other presentations.
type Question struct {
	Text       string         `json:"Text"`              // as a terminal shows it; "" if there is no question
	Title      string         `json:"Title"`             // its first sentence
	Disks      []QuestionDisk `json:"Disks,omitempty"`   // the disks concerned, or the candidates
	Answers    []string       `json:"Answers,omitempty"` // accepted answers; if empty, any answer is accepted
	RequireAll bool           `json:"All,omitempty"`     // the answer must list all of Answers

	// A question with Choices can be shown without Text. Earlier releases stored none of these fields.
	Choices  []QuestionChoice `json:"Choices,omitempty"` // one for each answer, the gentlest first
	Detail   string           `json:"Detail,omitempty"`  // the sentences of Text that explain the situation
	Pods     []QuestionPod    `json:"Pods,omitempty"`    // the pods that cannot leave
	FailedID string           `json:"Failed,omitempty"`  // the child operation whose failure caused the question
}

// QuestionChoice explains an answer.
type QuestionChoice struct {
	Answer  string `json:"Answer"`
	Label   string `json:"Label"`   // of its button
	Meaning string `json:"Meaning"` // whole sentences
}

// QuestionPod is a pod that a Question is about.
type QuestionPod struct {
	Name    string `json:"Name"` // namespace/name
	Reason  string `json:"Reason"`
	Command string `json:"Command,omitempty"` // edits the disruption budget that blocks it
}

// QuestionDisk is a disk that a Question is about.
type QuestionDisk struct {
	Name      string   `json:"Name"`              // used in answers: the serial number, if it has one
	Disk      Disk     `json:"Disk"`              // as read when the question was asked
	LosesData bool     `json:"Lost,omitempty"`    // all its data is destroyed, not just hidden
	Effects   []string `json:"Becomes,omitempty"` // what is on it, and what happens to that
}

// IsDiskChoice reports whether the question asks to pick one disk, as opposed to confirming the loss of data.
func (q *Question) IsDiskChoice() bool { return len(q.Disks) > 0 && !q.RequireAll }

// DestroysData reports whether confirming the question overwrites a disk that holds data.
func (q *Question) DestroysData() bool { return slices.ContainsFunc(q.Disks, QuestionDisk.HoldsData) }

// HoldsData reports whether the disk is overwritten, and has more on it than a Talos without a machine config and without
// volumes. A wipe leaves such a Talos behind.
func (d QuestionDisk) HoldsData() bool {
	t := d.Disk.Talos
	if t == nil || t.Encrypted || t.Unreadable || t.NoClusterName || t.Cluster+t.ClusterID != "" || len(d.Disk.Partitions) == 0 {
		return d.LosesData
	}
	return d.LosesData && slices.ContainsFunc(d.Disk.Partitions, func(p Partition) bool {
		switch p.Label {
		case "EFI", "BIOS", "BOOT", "META", "STATE":
			return !slices.Contains([]string{"", "vfat", "xfs"}, p.FSType)
		case "EPHEMERAL":
			return p.FSType != ""
		}
		return true
	})
}

// Bulk answers, which answer the same question for several servers at once. Neither loses data: that always needs the disk's
// serial number, one server at a time.
const (
	AnswerSmallest = "smallest" // picks the smallest disk, which must be blank
	AnswerHide     = "hide"     // hides leftovers of other systems; nothing is lost
)

// BulkAnswer returns the bulk answer that fits this question without losing data, or "".
func (q *Question) BulkAnswer() string {
	switch {
	case q.IsDiskChoice() && q.SmallestDisk().isSafeToUse():
		return AnswerSmallest
	case len(q.Disks) > 0 && q.RequireAll && !slices.ContainsFunc(q.Disks, func(d QuestionDisk) bool { return d.LosesData }):
		return AnswerHide
	}
	return ""
}

// SmallestDisk returns the smallest candidate. Among disks of equal size it prefers a blank one.
func (q *Question) SmallestDisk() QuestionDisk {
	return slices.MinFunc(q.Disks, func(a, b QuestionDisk) int {
		if a.Disk.SizeBytes == b.Disk.SizeBytes && a.isSafeToUse() != b.isSafeToUse() {
			if a.isSafeToUse() {
				return -1
			}
			return 1
		}
		return cmp.Compare(a.Disk.SizeBytes, b.Disk.SizeBytes)
	})
}

func (d QuestionDisk) isSafeToUse() bool { return !d.LosesData && len(d.Effects) == 0 }

// ResolveAnswer translates a bulk answer into this question's own answer, and validates any other answer. The error is Refused
// if a bulk answer would lose data.
func (q *Question) ResolveAnswer(answer string) (string, error) {
	word := strings.ToLower(strings.TrimSpace(answer))
	isBulk := word == AnswerSmallest && q.IsDiskChoice() || word == AnswerHide && q.RequireAll && len(q.Disks) > 0
	switch {
	case !isBulk || slices.ContainsFunc(q.Answers, func(a string) bool { return strings.EqualFold(a, word) }):
		return answer, q.CheckAnswer(answer)
	case word != q.BulkAnswer():
		return "", Errorf(Refused, "%q is not accepted here, because data would be lost", word).
			WithHint("check the disk contents, then answer for this server individually with %s", q.describeAnswers())
	case word == AnswerSmallest:
		return q.SmallestDisk().Name, nil
	}
	return q.ExampleAnswer(), nil
}

// describeAnswers lists the accepted answers for a hint.
func (q *Question) describeAnswers() string {
	if q.RequireAll {
		return q.ExampleAnswer()
	}
	return strings.Join(q.Answers, " or ")
}

// ExampleAnswer returns an answer that the question accepts, or "" if it lists none.
func (q *Question) ExampleAnswer() string {
	switch {
	case len(q.Answers) == 0:
		return ""
	case q.RequireAll:
		return strings.Join(q.Answers, " ")
	}
	return q.Answers[0]
}

// CheckAnswer rejects an answer that would only make the operation ask again.
func (q *Question) CheckAnswer(answer string) error {
	answer = strings.TrimSpace(answer)
	switch {
	case answer == "":
		return Errorf(Invalid, "an answer is required").WithHint("enter the requested value, or cancel the operation")
	case len(q.Answers) == 0:
		return nil
	case q.RequireAll && !ListsExactly(answer, q.Answers):
		return Errorf(Invalid, "%q does not exactly match the requested value", answer).
			WithHint("answer with %s, or cancel the operation", q.describeAnswers())
	case !q.RequireAll && !slices.ContainsFunc(q.Answers, func(a string) bool { return strings.EqualFold(a, answer) }):
		return Errorf(Invalid, "%q is not an accepted answer", answer).
			WithHint("answer with %s, or cancel the operation", q.describeAnswers())
	}
	return nil
}

// ListsExactly reports whether answer consists of exactly these names, in any order. Names, such as serial numbers, may contain spaces.
func ListsExactly(answer string, names []string) bool {
	normalize := func(text string) string {
		return " " + strings.Join(strings.Fields(strings.ReplaceAll(text, ",", " ")), "  ") + " "
	}
	rest := normalize(answer)
	for _, expected := range slices.SortedFunc(slices.Values(names), func(a, b string) int { return cmp.Compare(len(b), len(a)) }) {
		name := normalize(expected)
		if !strings.Contains(rest, name) {
			return false
		}
		rest = strings.Replace(rest, name, " ", 1)
	}
	return strings.TrimSpace(rest) == ""
}
