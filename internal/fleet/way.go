package fleet

import (
	"fmt"
	"slices"
	"strings"
)

// Way is one thing that a person can do to go on: a command at a terminal, and a button on a page that does the same.
type Way struct {
	Do      string   `json:"Do,omitempty"`    // noun and verb of our command, as "server install"; "" if another program does it
	About   string   `json:"About,omitempty"` // the server, cluster or account by name, the operation by id; "" if it is about none, or any
	Told    []string `json:"Told,omitempty"`  // flags and other words after it
	Command string   `json:"Command"`         // all of it, as a terminal takes it
}

// Any stands in a command where a person fills in a name.
const Any = "NAME"

// Do is a way by one of our commands: Do("server assign", "db-1", "--cluster", Any).
func Do(what, about string, rest ...string) Way {
	w := Way{Do: what, About: about, Told: rest, Command: strings.Join(append(strings.Fields("talos-manager "+what+" "+about), rest...), " ")}
	if about == Any {
		w.About = ""
	}
	return w
}

// TakeOut takes a server out of its cluster.
func TakeOut(server string, rest ...string) Way {
	return Do("server assign", server, append([]string{"--cluster", "''"}, rest...)...)
}

// TakesOut says whether the way is TakeOut.
func (w Way) TakesOut() bool {
	i := slices.Index(w.Told, "--cluster")
	return w.Do == "server assign" && i >= 0 && i+1 < len(w.Told) && w.Told[i+1] == "''"
}

// Shell is a way that only another program knows, as talosctl.
func Shell(format string, args ...any) Way { return Way{Command: fmt.Sprintf(format, args...)} }

// String is the command.
func (w Way) String() string { return w.Command }

// Advice is what a person can do: the text of a hint, and the ways that are in it.
type Advice struct {
	Text string `json:"Text"`
	Ways []Way  `json:"Ways"`
}

// Advise makes an advice of a text with ways, and other advice, among what it is made of.
func Advise(format string, args ...any) Advice {
	a := Advice{Text: fmt.Sprintf(format, args...)}
	for _, arg := range args {
		switch v := arg.(type) {
		case Way:
			a.Ways = append(a.Ways, v)
		case Advice:
			a.Ways = append(a.Ways, v.Ways...)
		}
	}
	return a
}

// String is the text.
func (a Advice) String() string { return a.Text }

// AdviceOf finds the advice of err, an empty one if it has none.
func AdviceOf(err error) Advice {
	e := find(err, func(e *Error) bool { return e.Hint != "" })
	return Advice{Text: e.Hint, Ways: e.Cause.Ways}
}

// HintOf finds the hint of err, "" if it has none.
func HintOf(err error) string { return AdviceOf(err).Text }
