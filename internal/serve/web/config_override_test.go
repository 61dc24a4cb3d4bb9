package web_test

import (
	"net/http"
	"net/url"
	"strings"
	"testing"

	"github.com/talos-manager/talos-manager/internal/manage/patches"
)

// A patch for a different Talos version than the cluster's is rejected, with a button that saves it in the right form.
func TestAPatchForAnotherTalosIsSavedByAButton(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	f := l.newConfigFixture(t, "fabric")
	at := "/configs/" + f.config.ID
	other := url.Values{"name": {"swap"}, "text": {"apiVersion: v1alpha1\nkind: SysctlConfig\nparams:\n  vm.swappiness: \"1\"\n"}}
	p := l.submit(t, l.get(t, at+"/edit", http.StatusOK), at+"/plan", other, http.StatusUnprocessableEntity)
	p.assertText(t, "would break all 3 servers that use it", "requires a different, equivalent form", "Migrate and save")
	p = l.submit(t, p, at+"/plan", url.Values{"modernise": {"true"}}, http.StatusOK)
	p.assertText(t, "This changes the machine config of 3 servers", "machine.sysctls")
	l.submit(t, p, at+"/save", nil, http.StatusOK).assertText(t, "Saved: Add patch swap")
	if c, _, err := l.app.Manager.Revision(t.Context(), f.layer(), patches.RevisionCurrent); err != nil || !strings.Contains(c.PatchText("swap"), "sysctls:") {
		t.Errorf("saved as %q, %v", c.PatchText("swap"), err)
	}
	server := "/servers/" + f.servers[0].ID
	p = l.submit(t, l.get(t, server+"/assign", http.StatusOK), server+"/assign", url.Values{"patch": other["text"]}, http.StatusUnprocessableEntity)
	l.submit(t, p, server+"/assign", url.Values{"modernise": {"true"}}, http.StatusOK).assertText(t, "is assigned as a")
}
