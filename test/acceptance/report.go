package main

import (
	"fmt"
	"os"
	"regexp"
	"strings"
)

// secrets matches manager tokens, Talos join tokens, and long encoded values such as keys.
var secrets = regexp.MustCompile(`\btm_[\w-]+|\b[a-z0-9]{6}\.[a-z0-9]{16}\b|[A-Za-z0-9+/]{43,}={0,2}`)

// A report writes the test's output, without secrets, to the terminal and to a file.
type report struct {
	file  *os.File
	token string
}

func createReport(path, token string) (*report, error) {
	file, err := os.Create(path)
	return &report{file, token}, err
}

func (r *report) printf(format string, args ...any) {
	text := strings.ReplaceAll(fmt.Sprintf(format, args...), r.token, "[redacted]")
	text = secrets.ReplaceAllString(text, "[redacted]")
	fmt.Fprintln(r.file, text)
	fmt.Println(text)
}

func (r *report) close() {
	if err := r.file.Close(); err != nil {
		fmt.Fprintln(os.Stderr, err)
	}
	fmt.Println("Report:", r.file.Name())
}
