package web_test

import (
	"testing"

	"github.com/chromedp/chromedp"

	"github.com/talos-manager/talos-manager/internal/serve/web/webtest"
)

// inEditor returns a JavaScript expression for an element in the editor's shadow root.
func inEditor(css string) string {
	return `document.querySelector(".config-editor")?.shadowRoot.querySelector("` + css + `")`
}

// The editor completes and explains fields, marks mistakes while typing, and previews a save. The Content-Security-Policy is not
// relaxed: any console error fails the test.
func TestAPatchIsWrittenInTheEditor(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	f := l.newConfigFixture(t, "fabric")
	b := l.openTab(t, webtest.Options{}, "/configs/"+f.config.ID+"/edit")
	b.WaitUntil("the editor is there", inEditor(".cm-content"))
	b.Type("#patch-name", "sysctls")
	webtest.Eval[bool](b, `(`+inEditor(".cm-content")+`.focus(), true)`)
	b.SendKeys("machine:")
	webtest.Eval[bool](b, inEditor(".cm-content")+`.dispatchEvent(new KeyboardEvent("keydown", { key: "Enter", keyCode: 13, bubbles: true, cancelable: true }))`)
	b.WaitUntil("the next line is indented", `document.querySelector("#patch-text").value === "machine:\n  "`)
	b.SendKeys("a", chromedp.KeyModifiers(chromedp.ModifierCtrl))
	b.SendKeys("machine: {sysc")
	b.WaitUntil("a field is offered, by all that was typed", inEditor(".cm-tooltip-autocomplete:not(.cm-tooltip-autocomplete-disabled) [role=option]")+`?.textContent.includes("sysctls")`)
	b.WaitUntil("it is explained", inEditor(".cm-completionInfo")+`?.textContent.includes("machine.sysctls")`)
	webtest.Eval[bool](b, `(`+inEditor("[role=option]")+`.dispatchEvent(new MouseEvent("mousedown", { bubbles: true, cancelable: true })), true)`)
	b.WaitUntil("it is written", `document.querySelector("#patch-text").value === "machine: {sysctls:}"`)
	b.SendKeys(" {vm.max_map_count: [[1")
	b.WaitForText("Refused: fabric-cp-1, fabric-worker-1, fabric-worker-2", "Line 1")
	b.WaitUntil("the place is marked", inEditor(".cm-lintRange-error"))
	b.CheckAccessibility()
	b.ClickText("Preview changes")
	b.WaitForText("would break all 3 servers that use it", "line 1")
	b.WaitUntil("what was typed is kept", inEditor(".cm-content")+`?.textContent.includes("[[1]]")`)
	webtest.Eval[bool](b, `(`+inEditor(".cm-content")+`.focus(), true)`)
	b.SendKeys("a", chromedp.KeyModifiers(chromedp.ModifierCtrl))
	b.SendKeys("machine: {sysctls: {vm.max_map_count: '262144'")
	b.WaitForText("Valid for all servers that use it.")
	b.ClickText("Preview changes")
	b.WaitForText("This changes the machine config of 3 servers", "fabric-cp-1", "vm.max_map_count", "Nothing is saved yet")
	b.ClickText("Save for 3 servers")
	b.WaitForText("Saved: Add patch sysctls")

	// The editor shows the typed and the saved text side by side.
	b.Navigate("/configs/" + f.config.ID + "/edit?patch=sysctls&line=1")
	b.WaitUntil("the editor is there", inEditor(".cm-content"))
	b.ClickText("Compare with saved")
	b.WaitUntil("there are two texts", inEditor(".cm-merge-a .cm-content")+`?.textContent.includes("262144")`)
	b.SendKeys("# first, ") // includes letters that are page shortcuts
	b.WaitUntil("it can be typed into", `document.querySelector("#patch-text").value.startsWith("# first, machine")`)
	b.SendKeys("a", chromedp.KeyModifiers(chromedp.ModifierCtrl))
	b.SendKeys("machine: {sysctls: {vm.max_map_count: '300000'")
	b.WaitUntil("the difference is marked", inEditor(".cm-merge-b .cm-changedText")+` && document.querySelector("#patch-text").value.includes("300000")`)
	b.CheckAccessibility()
	b.ClickText("Compare with saved")
	b.WaitUntil("the editor is alone, with what was typed", `!`+inEditor(".cm-merge-a")+` && `+inEditor(".cm-content")+`.textContent.includes("300000")`)
	for range 50 { // slowly typed text takes many undo steps
		b.SendKeys("z", chromedp.KeyModifiers(chromedp.ModifierCtrl))
		if webtest.Eval[bool](b, `!document.querySelector("#patch-text").value.includes("300000")`) {
			return
		}
	}
	t.Error("what was typed cannot be undone")
}
