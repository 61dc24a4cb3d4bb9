package term

import "fmt"

// UsageError is a mistake in the command line.
type UsageError struct{ Text, Hint string }

func (u *UsageError) Error() string { return u.Text }

// ExitStatus is an error that only sets the exit code, for example after a child process failed. The reason has already been printed.
type ExitStatus int

func (e ExitStatus) Error() string { return fmt.Sprintf("exit status %d", int(e)) }
