// Prevents double submits, and keeps long text from being lost to a login page or a stray click. Forms also work without this script.
(() => {
  "use strict";

  document.addEventListener("input", (event) => {
    const form = event.target.closest("form[method=post]");
    if (!form) return;
    form.dataset.dirty ??= "";
    if (event.target.matches("textarea")) form.dataset.written = "";
  });

  // Offer only the server types that all ticked locations have.
  document.addEventListener("change", ({ target: { name, form } }) => {
    if (name !== "location" || !form) return;
    const ticked = new FormData(form).getAll("location");
    for (const type of form.querySelectorAll("[data-locations]")) {
      type.hidden = !ticked.every((location) => type.dataset.locations.split(" ").includes(location));
      if (type.hidden && type.control) type.control.checked = false;
      else if (type.hidden) type.selected = false;
    }
  });

  // A rejected form comes back with the user's input, so it counts as dirty.
  if (new URLSearchParams(location.search).has("sent")) {
    for (const field of document.querySelectorAll("form[method=post] :is(input:not([type]), input[type=text], input[type=radio]:checked, textarea)")) {
      if (field.value) field.form.dataset.dirty = "refused";
    }
  }

  // markSent blocks further submits of a form and returns a function that unblocks it. If the page is still there after 30 s, the submit
  // was aborted and the form unblocks itself.
  function markSent(form, button) {
    const originalLabel = [...(button?.childNodes ?? [])];
    form.dataset.sent = "1";
    button?.setAttribute("aria-disabled", "true");
    if (button?.dataset.busy) button.textContent = button.dataset.busy;
    const unmark = () => {
      clearTimeout(timer);
      delete form.dataset.sent;
      button?.removeAttribute("aria-disabled");
      button?.replaceChildren(...originalLabel);
    };
    const timer = form.enctype === "multipart/form-data" ? 0 : setTimeout(unmark, 30000); // an upload may take longer
    return unmark;
  }

  document.addEventListener("submit", async (event) => {
    const { target: form, submitter: button } = event;
    const method = button?.getAttribute("formmethod") ?? form.method;
    if (method !== "post" || event.defaultPrevented || form.hasAttribute("data-download")) return; // a download does not leave the page
    if (form.dataset.sent) return event.preventDefault();
    const unmark = markSent(form, button);
    if (!("written" in form.dataset) || form.dataset.sure || !window.reach || !form.requestSubmit) return;

    event.preventDefault();
    const state = await reach.ask();
    unmark();
    if (state !== "here") return showUnsentNotice(form, button, state);
    form.dataset.sure = "1";
    form.requestSubmit(button);
    delete form.dataset.sure;
  });

  // showUnsentNotice explains next to the button why the form was not sent.
  function showUnsentNotice(form, button, state) {
    reach.is(state);
    form.querySelector("[data-unsent]")?.remove();
    const notice = document.getElementById(`unsent-${state}`).content.firstElementChild.cloneNode(true);
    notice.dataset.unsent = "";
    for (const link of notice.querySelectorAll("a")) link.target = "_blank";
    (button?.closest(".row") ?? button ?? form.lastElementChild).after(notice);
    notice.scrollIntoView({ block: "nearest" });
  }

  // Ask for confirmation before leaving a page with unsaved text, except for a download or a URL that carries the text.
  let lastSafeSubmit = 0;
  document.addEventListener("submit", ({ target: form, submitter: button }) => {
    const method = button?.getAttribute("formmethod") ?? form.method;
    if (form.hasAttribute("data-download") || (method === "get" && "written" in form.dataset)) lastSafeSubmit = Date.now();
  });
  addEventListener("beforeunload", (event) => {
    const texts = [...document.querySelectorAll("form[data-written]:not([data-sent]) textarea")];
    if (Date.now() - lastSafeSubmit > 1000 && texts.some((text) => text.value !== text.defaultValue)) event.preventDefault();
  });
  addEventListener("pageshow", (event) => {
    if (event.persisted) location.reload(); // a cached page may be stale, with forms marked as sent
  });
})();
