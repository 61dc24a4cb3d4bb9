// Enhances the server table: keeps the selection when the table reloads, and selects all matching servers at once.
(() => {
  "use strict";

  const table = () => document.getElementById("servers-table");
  const boxes = () => [...(table()?.querySelectorAll('input[name="server"]') ?? [])];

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
