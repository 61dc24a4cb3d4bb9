package foreign

import (
	"strings"
	"testing"
)

func TestSyntaxErrorsNameTheirCause(t *testing.T) {
	checkCases(t, []importCase{
		{"a tab", Talhelper, files{"talconfig.yaml": talconfig + "nodes:\n\t- a"}, "talconfig.yaml:6: this line is indented with a tab"},
		{"a code fence", Topf, files{"topf.yaml": "```yaml\n" + topfFile}, "topf.yaml:1: this line is a Markdown code fence"},
		{"a tab in a patch", Topf, files{"topf.yaml": topfFile, "all/a.yaml": "a:\n\tb: c"}, "patch: line 2: this line is indented with a tab"},
	})
}

func TestTemplatesAreBounded(t *testing.T) {
	const size, steps = "produces more than 4 MiB", "steps"
	for text, want := range map[string]string{
		`{{ range until 100000 }}{{ repeat 100000 "x" }}{{ end }}`:      size,
		`{{ repeat 9999999999999 "x" }}`:                                size,
		`{{ until 9999999999999 }}`:                                     size,
		`{{ seq 9999999999999 }}`:                                       size,
		`{{ indent 9999999999999 "x" }}`:                                size,
		`{{ $a := repeat 1000000 "x" }}{{ replace "x" $a $a }}`:         size,
		`{{ printf (repeat 100000 "%999999[1]d") 1 }}`:                  size,
		`{{ $a := "x" }}{{ range 99 }}{{ $a = print $a $a }}{{ end }}`:  size,
		`{{ $a := list }}{{ range 99 }}{{ $a = list $a $a }}{{ end }}`:  size,
		`{{ $a := dict }}{{ set $a "a" $a }}`:                           size,
		`{{ range 9999999999999 }}{{ end }}`:                            steps,
		`{{ define "a" }}{{ template "a" }}{{ end }}{{ template "a" }}`: steps,
	} {
		_, err := Topf(writeFiles(t, t.TempDir(), files{"topf.yaml": topfFile, "all/a.yaml.tpl": text}), mockOptions)
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %q", text, err, want)
		}
	}
}

func TestVariablesAndPatchesAreBounded(t *testing.T) {
	deep := "a: " + strings.Repeat("[", 200) + strings.Repeat("]", 200)
	long := files{"talconfig.yaml": talconfig + "domain: " + strings.Repeat("$X", 1000), "talenv.yaml": "X: " + strings.Repeat("x", 5000)}
	checkCases(t, []importCase{
		{"a long variable", Talhelper, long, "talconfig.yaml:5: variables expand to more than 4 MiB"},
		{"a deep file", Talhelper, files{"talconfig.yaml": talconfig + deep}, "talconfig.yaml:5: mappings and lists are nested"},
		{"a deep patch", Talhelper, files{"talconfig.yaml": talconfig + "patches: ['" + deep + "']"}, "talconfig.yaml:5: mappings and lists are nested"},
	})
}

func TestAStateMayHaveManyOtherResources(t *testing.T) {
	other := strings.Repeat(`{"mode": "managed", "type": "dns_record", "name": "a", "instances": []},`, 8000)
	if _, err := importState(testState(t, `"resources": [`, `"resources": [`+other)); err != nil {
		t.Error(err)
	}
}
