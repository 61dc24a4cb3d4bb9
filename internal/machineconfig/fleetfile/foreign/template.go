package foreign

import (
	"cmp"
	"errors"
	"strings"

	sprig "github.com/go-task/slim-sprig/v3"

	"github.com/talos-manager/talos-manager/internal/machineconfig/fleetfile"
)

// errEncrypted replaces an error of a template that may quote an encrypted value.
var errEncrypted = errors.New("the reason is not shown, because it may quote an encrypted value")

// runTemplate runs a Go template. It offers sprig's functions without the network, time and random ones.
func (im *importer) runTemplate(at fleetfile.Position, text string, data any, getenv func(string) string) (string, error) {
	if !strings.Contains(text, "{{") {
		return text, nil
	}
	if im.exceeded != nil {
		return "", im.exceeded
	}
	functions := sprig.HermeticTxtFuncMap()
	delete(functions, "ago")
	delete(functions, "randInt")
	functions["env"] = getenv

	out, err := executeWithinLimits(text, data, functions)
	im.withinLimits(at, err)
	return out, err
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
	im.skip(p.at, "%s: template error: %s", cmp.Or(p.name, "patch"), reason)
}
