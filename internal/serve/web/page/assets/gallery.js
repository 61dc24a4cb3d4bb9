// Enhances the recipe and schematic pages: filters a list as the user types, and previews a recipe in place, so that no input (passwords
// included) has to be typed again.
(() => {
  "use strict";

  // --- list filter: selected items stay visible ---

  function filterList(field) {
    const list = document.querySelector(field.dataset.filter);
    const words = field.value.toLowerCase().split(/\s+/).filter(Boolean);
    let shown = 0;
    for (const item of list.children) {
      const chosen = item.querySelector("input:checked");
      item.hidden = !chosen && !words.every((word) => item.dataset.words.includes(word));
      if (!item.hidden) shown++;
    }
    const emptyNotice = document.querySelector("[data-filter-none]");
    if (emptyNotice) emptyNotice.hidden = shown > 0;
  }

  document.addEventListener("input", (event) => {
    if (event.target.matches("[data-filter]")) filterList(event.target);
  });
  document.addEventListener("keydown", (event) => {
    if (event.key === "Enter" && event.target.matches("[data-filter]")) event.preventDefault(); // the list is already filtered
  });

  // --- preview before saving ---

  function applyPreview(page) {
    for (const fresh of page.querySelectorAll("[data-renew]")) document.getElementById(fresh.id)?.replaceWith(fresh);
    const main = document.getElementById("main");
    main.querySelector(":scope > .notice")?.remove();
    const notice = page.querySelector("#main > .notice");
    if (notice) main.prepend(notice);
    for (const button of main.querySelectorAll("[data-copy][hidden]")) button.hidden = !navigator.clipboard;
    return notice;
  }

  let lastRequestID = 0;
  async function preview(form, button) {
    const requestID = ++lastRequestID;
    button.setAttribute("aria-busy", "true");
    try {
      const response = await fetch(form.action, { method: "POST", body: new URLSearchParams(new FormData(form, button)) });
      const page = new DOMParser().parseFromString(await response.text(), "text/html");
      if (requestID !== lastRequestID) return;
      if (!page.querySelector(form.dataset.preview)) throw new Error("another page was answered");
      const notice = applyPreview(page);
      const to = notice || document.querySelector(form.dataset.preview);
      to.scrollIntoView({ block: "nearest" });
      if (!notice) to.focus({ preventScroll: true });
    } catch {
      form.dataset.plainly = "1"; // submit normally, so the browser shows the error
      form.requestSubmit(button);
    } finally {
      button.removeAttribute("aria-busy");
    }
  }

  // Capture the event before forms.js marks the form as sent.
  document.addEventListener("submit", (event) => {
    const form = event.target, button = event.submitter;
    if (!form.matches("[data-preview]") || button?.value !== "preview" || form.dataset.plainly) return;
    event.preventDefault();
    preview(form, button);
  }, true);

  // An edit makes the preview stale, so hide the apply button.
  document.addEventListener("input", (event) => {
    const form = event.target.form;
    if (!form?.matches("[data-preview]")) return;
    for (const button of form.elements) if (button.value === "apply") button.closest(".row").hidden = true;
  });
})();
