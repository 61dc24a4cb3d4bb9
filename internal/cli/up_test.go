package cli

import (
	"strings"
	"testing"

	"github.com/talos-manager/talos-manager/client"
)

// serversNamed returns servers whose IDs are their names. NAME:ROLE is assigned.
func serversNamed(names string) (all []client.Server) {
	for word := range strings.FieldsSeq(names) {
		name, role, assigned := strings.Cut(word, ":")
		s := client.Server{ID: name, Name: name}
		if assigned {
			s.Assignment = &client.Assignment{Role: role}
		}
		all = append(all, s)
	}
	return all
}

func TestSelectionsOfServers(t *testing.T) {
	for _, c := range []struct{ why, answer, want string }{
		{"numbers and ranges count in the list", "4, 1-2", "d a b"},
		{"other words stay", "worker-1 10.0.0.1 all w-*", "worker-1 10.0.0.1 all w-*"},
		{"the list begins at one", "0", "error"},
		{"a range must end in the list", "2-5", "error"},
		{"a range goes upwards", "3-2", "error"},
	} {
		names, err := parseSelection(c.answer, serversNamed("a b c d"))
		if err != nil {
			names = []string{"error"}
		}
		if got := strings.Join(names, " "); got != c.want {
			t.Errorf("%s: got %q, want %q", c.why, got, c.want)
		}
	}
}

func TestAnInterruptedUpProposesTheSameControlPlanes(t *testing.T) {
	for _, c := range []struct {
		why, members, added string
		isNew               bool
		want                string
	}{
		{"the first run", "", "a b c d", true, "a b c"},
		{"stopped after one of three", "a:controlplane", "b c d", true, "b c"},
		{"stopped after the one that its name chose", "cp-1:controlplane", "a b", true, ""},
		{"a running cluster gets workers", "a:controlplane", "b c d", false, ""},
	} {
		if got := strings.Join(namesOf(proposeControlPlanes(serversNamed(c.members), serversNamed(c.added), c.isNew)), " "); got != c.want {
			t.Errorf("%s: got %q, want %q", c.why, got, c.want)
		}
	}
}

func TestAnswerFlagsDeleteOnlyWhatTheyName(t *testing.T) {
	choice := client.Question{Answers: []string{"A", "B"}, Shared: "smallest"}
	loss := client.Question{Answers: []string{"A", "B"}, All: true}
	for _, c := range []struct {
		why, flags string
		question   client.Question
		want       string
	}{
		{"a shared answer chooses", "smallest", choice, "smallest"},
		{"the server's first serial number wins", "smallest db=B db=A", choice, "B"},
		{"a mistyped serial number chooses nothing", "smallest db=X", choice, ""},
		{"shared answers confirm no loss", "smallest hide", loss, ""},
		{"every disk must be named", "db=A", loss, ""},
		{"another server's serial numbers do not count", "web=A web=B", loss, ""},
		{"all disks are named", "db=B db=A", loss, "A B"},
	} {
		answers, err := parseInstallAnswers(strings.Fields(c.flags))
		if got := answers.find("db", c.question); err != nil || got != c.want {
			t.Errorf("%s: got %q, want %q: %v", c.why, got, c.want, err)
		}
	}
}

func TestOnlyItsSerialNumberChoosesADiskWithData(t *testing.T) {
	q := client.Question{Answers: []string{"DATA", "BLANK"}, Disks: []client.AskedDisk{{Name: "DATA", Lost: true}, {Name: "BLANK"}}}
	for typed, want := range map[string]string{"1": "1", "2": "BLANK", "": "", "DATA": "DATA"} {
		if got := translateAnswer(q, typed); got != want {
			t.Errorf("%q became %q, want %q", typed, got, want)
		}
	}
}
