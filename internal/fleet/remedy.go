package fleet

import (
	"fmt"
	"slices"
)

// Remedy is an action that a user can take to get past an error. A terminal shows it as a command, and a page as a button.
type Remedy struct {
	Action  string   `json:"Do,omitempty"`    // our command as first released (see Renames); "" for another program
	Target  string   `json:"About,omitempty"` // name of the server, cluster or account, or ID of the operation; "" for none or any
	Args    []string `json:"Told,omitempty"`  // flags and other arguments after Target
	Command string   `json:"Command"`         // the full command line
}

// NamePlaceholder stands in a command where the user must fill in a name.
const NamePlaceholder = "NAME"

// Command returns a Remedy that runs one of our commands: Command("server assign", "db-1", "--cluster", NamePlaceholder).
func Command(action, target string, args ...string) Remedy {
	r := Remedy{Action: action, Target: target, Args: args, Command: "talos-manager " + CommandLine(action, target, args...)}
	if target == NamePlaceholder {
		r.Target = ""
	}
	return r
}

// UnassignCommand returns the Remedy that takes a server out of its cluster.
func UnassignCommand(server string, args ...string) Remedy {
	return Command("server assign", server, append([]string{"--cluster", "''"}, args...)...)
}

// IsUnassign reports whether the remedy was made by UnassignCommand.
func (r Remedy) IsUnassign() bool {
	i := slices.Index(r.Args, "--cluster")
	return r.Action == "server assign" && i >= 0 && i+1 < len(r.Args) && r.Args[i+1] == "''"
}

// ExternalCommand returns a Remedy that runs another program, such as talosctl.
func ExternalCommand(format string, args ...any) Remedy {
	return Remedy{Command: fmt.Sprintf(format, args...)}
}

func (r Remedy) String() string { return r.Command }

// Advice is the text of a hint together with the remedies that it mentions.
type Advice struct {
	Text     string   `json:"Text"`
	Remedies []Remedy `json:"Ways"`
}

// Advicef formats an Advice and collects the remedies of every Remedy and Advice in args.
func Advicef(format string, args ...any) Advice {
	a := Advice{Text: fmt.Sprintf(format, args...)}
	for _, arg := range args {
		switch v := arg.(type) {
		case Remedy:
			a.Remedies = append(a.Remedies, v)
		case Advice:
			a.Remedies = append(a.Remedies, v.Remedies...)
		}
	}
	return a
}

func (a Advice) String() string { return a.Text }

// AdviceOf returns the advice of the outermost Error in err's chain that has a hint, or the zero Advice.
func AdviceOf(err error) Advice {
	e := findError(err, func(e *Error) bool { return e.Hint != "" })
	return Advice{Text: e.Hint, Remedies: e.Cause.Remedies}
}

// HintOf returns the text of AdviceOf(err).
func HintOf(err error) string { return AdviceOf(err).Text }
