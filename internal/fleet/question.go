package fleet

import (
	"cmp"
	"slices"
	"strings"
)

// Question is what an operation asks a person: whole as text, and as facts for who shows it in another way.
type Question struct {
	Text    string      `json:"Text"`              // all of it, as a terminal shows it; "" if nothing is asked
	Title   string      `json:"Title"`             // its first sentence
	Disks   []AskedDisk `json:"Disks,omitempty"`   // that it is about, or among which to choose
	Answers []string    `json:"Answers,omitempty"` // that are accepted; none: any is
	All     bool        `json:"All,omitempty"`     // the answer has to name each of Answers, not one
}

// AskedDisk is a disk that a question is about.
type AskedDisk struct {
	Name    string   `json:"Name"`              // by which an answer calls it: its serial number, if it has one
	Disk    Disk     `json:"Disk"`              // as the machine showed it when the question was asked
	Lost    bool     `json:"Lost,omitempty"`    // everything on it is lost, and not only something hidden
	Becomes []string `json:"Becomes,omitempty"` // what is on it, and what becomes of that
}

// Choice says whether the answer is one of several disks, and not the consent to lose what they hold.
func (q *Question) Choice() bool { return len(q.Disks) > 0 && !q.All }

// Words that answer the same question of several servers at once. Neither loses data: that is given up only by the serial
// number of its disk, one server at a time.
const (
	AnswerSmallest = "smallest" // to a choice of disks: the smallest one, which has to be blank
	AnswerHide     = "hide"     // where nothing is lost, but leftovers of other systems are hidden
)

// Shared is the word that answers this question and others like it, without a loss; "" if there is none.
func (q *Question) Shared() string {
	switch {
	case q.Choice() && q.Smallest().harmless():
		return AnswerSmallest
	case len(q.Disks) > 0 && q.All && !slices.ContainsFunc(q.Disks, func(d AskedDisk) bool { return d.Lost }):
		return AnswerHide
	}
	return ""
}

// Smallest is the smallest disk to choose from; of several that are equally small, a blank one.
func (q *Question) Smallest() AskedDisk {
	return slices.MinFunc(q.Disks, func(a, b AskedDisk) int {
		if a.Disk.SizeBytes == b.Disk.SizeBytes && a.harmless() != b.harmless() {
			if a.harmless() {
				return -1
			}
			return 1
		}
		return cmp.Compare(a.Disk.SizeBytes, b.Disk.SizeBytes)
	})
}

func (d AskedDisk) harmless() bool { return !d.Lost && len(d.Becomes) == 0 }

// Means is an answer in the question's own words: those that several questions share stand for something else in each.
// Refused where that would lose something.
func (q *Question) Means(answer string) (string, error) {
	word := strings.ToLower(strings.TrimSpace(answer))
	shared := word == AnswerSmallest && q.Choice() || word == AnswerHide && q.All && len(q.Disks) > 0
	switch {
	case !shared || slices.ContainsFunc(q.Answers, func(a string) bool { return strings.EqualFold(a, word) }):
		return answer, q.Check(answer)
	case word != q.Shared():
		return "", Errorf(Refused, "%q is for what loses nothing, and here data is lost", word).
			WithHint("look at what is on the disks, then answer this server by itself with %s", q.accepted())
	case word == AnswerSmallest:
		return q.Smallest().Name, nil
	}
	return q.Accepted(), nil
}

// accepted says in words which answers are.
func (q *Question) accepted() string {
	if q.All {
		return q.Accepted()
	}
	return strings.Join(q.Answers, " or ")
}

// Accepted is an answer that is accepted; "" if it cannot be told.
func (q *Question) Accepted() string {
	switch {
	case len(q.Answers) == 0:
		return ""
	case q.All:
		return strings.Join(q.Answers, " ")
	}
	return q.Answers[0]
}

// Check refuses an answer with which the operation would only ask once more.
func (q *Question) Check(answer string) error {
	answer = strings.TrimSpace(answer)
	switch {
	case answer == "":
		return Errorf(Invalid, "no answer was given").WithHint("write what the question asks for, or cancel the operation")
	case len(q.Answers) == 0:
		return nil
	case q.All && !NamesExactly(answer, q.Answers):
		return Errorf(Invalid, "%q does not name what the question is about, and nothing else", answer).
			WithHint("answer with %s, or cancel the operation", q.accepted())
	case !q.All && !slices.ContainsFunc(q.Answers, func(a string) bool { return strings.EqualFold(a, answer) }):
		return Errorf(Invalid, "%q is none of the answers that are accepted", answer).
			WithHint("answer with %s, or cancel the operation", q.accepted())
	}
	return nil
}

// NamesExactly says whether an answer holds these names and nothing else, in any order. Serial numbers may contain spaces.
func NamesExactly(answer string, names []string) bool {
	words := func(text string) string {
		return " " + strings.Join(strings.Fields(strings.ReplaceAll(text, ",", " ")), "  ") + " "
	}
	rest := words(answer)
	for _, one := range slices.SortedFunc(slices.Values(names), func(a, b string) int { return cmp.Compare(len(b), len(a)) }) {
		name := words(one)
		if !strings.Contains(rest, name) {
			return false
		}
		rest = strings.Replace(rest, name, " ", 1)
	}
	return strings.TrimSpace(rest) == ""
}
