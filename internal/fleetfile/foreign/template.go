package foreign

import (
	"strings"
	"text/template"

	sprig "github.com/go-task/slim-sprig/v3"
)

// execute runs a Go template with sprig's functions, except those that use the network or the clock.
func execute(text string, data any, getenv func(string) string) (string, error) {
	t, err := template.New("").Option("missingkey=error").Funcs(sprig.HermeticTxtFuncMap()).Funcs(template.FuncMap{"env": getenv}).Parse(text)
	if err != nil {
		return "", err
	}
	var out strings.Builder
	err = t.Execute(&out, data)
	return out.String(), err
}

// skipTemplate reports a template that failed.
func (im *importer) skipTemplate(p *listedPatch, err error) {
	reason := strings.NewReplacer("template: :", "its line ", `executing "" `, "").Replace(err.Error())
	im.skip(p.at, "%s: the template fails: %s", p.name, reason)
}
