// Enhances the server table: opens a row's panel in place, keeps the selection when the table reloads, and selects all matching servers
// at once. Without this script the panel is a separate page and the server does the rest.
(() => {
  "use strict";

  const table = () => document.getElementById("servers-table");
  const boxes = () => [...(table()?.querySelectorAll('input[name="server"]') ?? [])];

  // A link that opens or closes a row's panel changes only the table.
  document.addEventListener("click", (event) => {
    const link = event.target.closest?.("a[data-edit]");
    if (!link || event.defaultPrevented || event.ctrlKey || event.metaKey || event.shiftKey || event.button) return;
    event.preventDefault();
    const to = new URL(link.href);
    htmx.ajax("GET", to.pathname + to.search, { target: "#servers-table", select: "#servers-table", swap: "outerHTML", selectOOB: "#stream,#export-links,#as-list" }).then(() => {
      history.replaceState(history.state, "", to.pathname + to.search);
      (document.querySelector("#server-edit input:not([type=hidden])") ?? document.querySelector(to.hash + " th a"))?.focus();
    });
  });

  // Restore the selection after the table is replaced.
  let checkedIDs = new Set();
  document.addEventListener("htmx:beforeSwap", (event) => {
    if (event.detail.target === table()) checkedIDs = new Set(boxes().filter((box) => box.checked).map((box) => box.value));
  });
  document.addEventListener("htmx:afterSettle", () => {
    for (const box of boxes()) if (checkedIDs.has(box.value)) box.checked = true;
    checkedIDs.clear();
    table()?.querySelector("form[data-bulk]")?.dispatchEvent(new Event("counted"));
  });

  // Selecting all matching servers also checks the rows on this page.
  document.addEventListener("change", (event) => {
    const all = event.target;
    if (all.name !== "all" || !all.form?.hasAttribute("data-bulk")) return;
    for (const box of boxes()) box.checked = all.checked;
    all.form.dispatchEvent(new Event("counted"));
  });
})();
