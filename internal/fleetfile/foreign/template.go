package foreign

import (
	"cmp"
	"errors"
	"strings"
	"text/template"

	sprig "github.com/go-task/slim-sprig/v3"
)

// errEncrypted replaces an error of a template that may quote an encrypted value.
var errEncrypted = errors.New("the reason is not shown, because it may quote an encrypted value")

// execute runs a Go template. It offers sprig's functions without the network, time and random ones.
func execute(text string, data any, getenv func(string) string) (string, error) {
	if !strings.Contains(text, "{{") {
		return text, nil
	}
	functions := sprig.HermeticTxtFuncMap()
	delete(functions, "ago")
	delete(functions, "randInt")
	functions["env"] = getenv

	t, err := template.New("").Option("missingkey=error").Funcs(functions).Parse(text)
	if err != nil {
		return "", err
	}
	var out strings.Builder
	err = t.Execute(&out, data)
	return out.String(), err
}

// skipTemplate reports a template that failed for m. If it fails only for a future server, raise reports that.
func (im *importer) skipTemplate(p *listedPatch, m *member, err error) {
	if m.entry == nil && p.members[0].entry != nil {
		return
	}
	reason := strings.NewReplacer("template: :", "its line ", `executing "" `, "").Replace(err.Error())
	for value := range im.envValues {
		reason = strings.ReplaceAll(reason, value, "…")
	}
	im.skip(p.at, "%s: the template fails: %s", cmp.Or(p.name, "patch"), reason)
}
