package cli

import (
	"bytes"
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/talos-manager/talos-manager/client"
)

// newAmbiguousManager returns the URL of a manager for which "twin" means two servers. Any other request fails the test.
func newAmbiguousManager(t *testing.T) string {
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		var names client.ServerNames
		if err := json.NewDecoder(r.Body).Decode(&names); err != nil || r.URL.Path != "/api/v1/servers/resolve" {
			t.Errorf("%s %s was sent although a name is ambiguous", r.Method, r.URL)
			http.Error(w, "", http.StatusBadRequest)
			return
		}
		var l client.List[client.ResolvedName]
		for _, name := range names.Names {
			l.Items = append(l.Items, client.ResolvedName{Name: name})
			if name == "twin" {
				l.Items[len(l.Items)-1].Servers = []client.Candidate{{ID: "id-1", Name: "twin"}, {ID: "id-2", Name: "other"}}
			}
		}
		w.Header().Set("Content-Type", "application/json")
		json.NewEncoder(w).Encode(l)
	}))
	t.Cleanup(s.Close)
	return s.URL
}

// Arguments and flags count as naming servers by what they are called, so a new one is checked too.
func TestEveryCommandRefusesAnAmbiguousNameBeforeItBegins(t *testing.T) {
	url := newAmbiguousManager(t)
	serverArgument := regexp.MustCompile(`SERVER|NODE|MEMBER|OTHER|LAYER`)
	serverFlag := regexp.MustCompile(`^(with|servers?|nodes?|lost|member|target|canary|layer|publish)$`)
	exempt := []string{
		"server accept --layer", "server apply --layer", "server edit --layer", // a scope, not a layer's name
		"node read --nodes", "node service --nodes", // in place of their one NODE, which is checked
		"up --servers", // it may first have to start the manager and add an account, and then calls chooseServers itself
	}
	count := 0
	check := func(line ...string) {
		var stderr bytes.Buffer
		code := Run("", append(line, "--url", url, "--token", "x"), strings.NewReader(""), &bytes.Buffer{}, &stderr)
		if count++; code != 5 || !strings.Contains(stderr.String(), "id-1 for twin, id-2 for other") {
			t.Errorf("%s: exit code %d: %s", strings.Join(line, " "), code, &stderr)
		}
	}
	twin := func(word string) string {
		if strings.EqualFold(strings.TrimSuffix(word, "..."), "layer") || word == "publish" {
			return "server/twin"
		}
		return "twin"
	}

	var visit func(*cobra.Command)
	visit = func(cmd *cobra.Command) {
		for _, sub := range cmd.Commands() {
			visit(sub)
		}
		path := strings.Fields(cmd.CommandPath())[1:]
		words, _, _ := strings.Cut(cmd.Use, " [--")
		usage := strings.Fields(words)[1:]
		plain := slices.Repeat([]string{"kubespan"}, len(usage)) // it is also a recipe
		for i, word := range usage {
			if serverArgument.MatchString(word) && !strings.Contains(word, "@") {
				check(slices.Concat(path, plain[:i], []string{twin(word)}, plain[i+1:])...)
			}
		}
		cmd.LocalFlags().VisitAll(func(f *pflag.Flag) {
			if serverFlag.MatchString(f.Name) && strings.HasPrefix(f.Value.Type(), "string") && !slices.Contains(exempt, strings.Join(path, " ")+" --"+f.Name) {
				check(slices.Concat(path, plain, []string{"--" + f.Name, twin(f.Name)})...)
			}
		})
	}
	visit(newSilentProgram().root())
	if count < 80 {
		t.Errorf("only %d arguments and flags name servers", count)
	}
}
