package web_test

import (
	"net/http"
	"net/url"
	"testing"
	"time"

	"github.com/talos-manager/talos-manager/internal/operation"
)

// startByForm starts an operation through its generated form, after a dry run.
func (l *lab) startByForm(t *testing.T, server, operation string, option url.Values) {
	t.Helper()
	page := "/servers/" + l.serverNamed(t, server).ID
	form := page + "/" + operation
	p := l.get(t, page, http.StatusOK)
	p.assertText(t, "What will happen", "What is lost:", "Type "+server+" to go on")
	l.submit(t, p, form, oneValue("dry", "true"), http.StatusOK).assertText(t, "What would be done", "only its provider can reboot it", "tick “Its provider reboots it by force”")
	l.submit(t, p, form, oneValue("confirm", "somebody"), http.StatusUnprocessableEntity).assertText(t, "its name was not typed")
	option.Set("confirm", server)
	l.submit(t, p, form, option, http.StatusOK).assertText(t, "Rebooting "+server)
	if all := l.operationsOf(t, server); len(all) != 1 || all[0].Kind != "server."+operation {
		t.Errorf("operations %+v", all)
	}
}

// keepTrial keeps a server's trial config by pressing the button on its page.
func (l *lab) keepTrial(t *testing.T, server string) {
	t.Helper()
	s := l.serverNamed(t, server)
	page := "/servers/" + s.ID
	if l.get(t, page, http.StatusOK).hasForm(page + "/keep") {
		t.Error("it tries nothing, and can keep that")
	}
	must(t, l.app.Operations.RecordTrial(t.Context(), s.ID, operation.Trial{Until: time.Now().Add(time.Hour), Patch: "swap", Layer: "cluster/prod"}))
	p := l.get(t, page, http.StatusOK)
	p.assertText(t, server+" tries patch swap of cluster/prod", "Take it back now")
	l.submit(t, p, page+"/keep", nil, http.StatusOK).assertText(t, "Keeping the config of "+server)
	if all := l.operationsOf(t, server); len(all) == 0 || all[0].Kind != "server.keep" {
		t.Errorf("operations %+v", all)
	}
}
