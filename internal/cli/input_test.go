package cli

import (
	"bytes"
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
	"testing/iotest"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

// Flags that take a text or a file are recognised by their names and help, so a new one cannot be forgotten.
func TestEveryFlagForATextReadsFilesAndStdin(t *testing.T) {
	manager := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { io.WriteString(w, "{}") }))
	defer manager.Close()
	t.Chdir(t.TempDir())
	for name, value := range map[string]string{"TALOS_MANAGER_URL": manager.URL, "TALOS_MANAGER_TOKEN": "tm_1", "TALOS_MANAGER_CONFIG": "contexts.yaml"} {
		t.Setenv(name, value)
	}
	secrets, err := sharedSecrets()
	if err := errors.Join(err, os.WriteFile("secrets.yaml", secrets, 0o600), os.WriteFile("x", []byte("{}"), 0o600), os.Mkdir("folder", 0o700)); err != nil {
		t.Fatal(err)
	}

	isInput := regexp.MustCompile(`^\S*(token|password|secrets|patch|identity|recipient|talosconfig|expression|yaml|snapshot) |@FILE|stdin`)
	others := map[string][]string{ // what a command needs before it reads its texts
		"account add": {"--name=x"}, "config generate": {"x", "https://203.0.113.10:6443"}, "recipe apply": {"kubespan"}, "server edit": {"--yes"},
		"config render": {"--cluster=x", "--endpoint=https://203.0.113.10:6443"}, "schematic create": {"--overlay=x"}, "schematic update": {"--overlay=x"},
	}
	count := 0
	var visit func(c *cobra.Command)
	visit = func(c *cobra.Command) {
		for _, sub := range c.Commands() {
			visit(sub)
		}
		command := strings.TrimPrefix(c.CommandPath(), "talos-manager ")
		if c.HasSubCommands() || command == "serve" { // it shares its flags with backup create, and would not end
			return
		}
		c.LocalFlags().VisitAll(func(f *pflag.Flag) {
			if f.Value.Type() == "bool" || !isInput.MatchString(f.Name+" "+f.Usage) {
				return
			}
			count++
			for value, want := range map[string]string{"-": "stdin was read", "@-": "stdin was read", "@folder": "folder"} {
				if value == "-" && slices.Contains(freeTextFlags, f.Name) {
					continue
				}
				if strings.Contains(f.Usage, "=@FILE") {
					value = "1=" + value
				}
				args := slices.Concat(strings.Fields(command), exampleArgs(c, others[command]), []string{"--" + f.Name + "=" + value})
				var out bytes.Buffer
				Run("v1.2.3", args, iotest.ErrReader(errors.New("stdin was read")), &out, &out)
				if !strings.Contains(out.String(), want) || strings.Contains(out.String(), "@folder") {
					t.Errorf("%s does not read it:\n%s", strings.Join(args, " "), &out)
				}
			}
		})
	}
	visit((&program{}).root())
	if count < 50 {
		t.Errorf("only %d flags take a text", count)
	}
}

// exampleArgs returns the given arguments and flags, and "x" for each further argument that the command requires.
func exampleArgs(c *cobra.Command, given []string) []string {
	args := slices.Clone(given)
	positional := slices.DeleteFunc(slices.Clone(given), func(a string) bool { return strings.HasPrefix(a, "-") })
	for range 3 {
		if c.ValidateArgs(positional) == nil {
			return args
		}
		args, positional = append(args, "x"), append(positional, "x")
	}
	return given
}
