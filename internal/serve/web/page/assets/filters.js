// Reloads a filtered list as the user types or selects. Without this script, filters are forms with a button.
(() => {
  "use strict";

  // Typing has already sent the search. The change event on blur would send it again.
  document.addEventListener("change", (event) => {
    if (event.target.matches("form[hx-get] [data-search]")) event.stopPropagation();
  }, true);

  // An error notice goes above the list. A response without the list is another page, such as the login page, so navigate to it.
  document.addEventListener("htmx:beforeSwap", (event) => {
    const { xhr, target, requestConfig: { elt } } = event.detail;
    document.getElementById("refusal")?.remove();
    if (xhr.status < 400 && xhr.responseText.includes(`id="${target.id}"`)) return reach.is("here");
    event.detail.shouldSwap = event.detail.isError = false;
    if (xhr.status < 400) return location.assign(xhr.responseURL);
    const notice = new DOMParser().parseFromString(xhr.responseText, "text/html").querySelector(".notice");
    if (!notice) return retryFilter(elt); // the error came from a proxy
    notice.id = "refusal";
    target.before(notice);
  });

  // retryFilter reports the manager as unreachable and resubmits a filter after a delay.
  function retryFilter(form) {
    reach.is("away");
    if (form.matches("form.filter")) setTimeout(() => form.isConnected && htmx.trigger(form, "submit"), 2000);
  }
  document.addEventListener("htmx:sendError", (event) => retryFilter(event.detail.elt));

  // A response that arrives during a click would replace the pressed element and lose the click. Drop such a response and resubmit the
  // filter after the click.
  let pressed = null;
  let deferredFilter = null;
  let releaseTimer;
  document.addEventListener("pointerdown", (event) => {
    clearTimeout(releaseTimer); // from the previous click
    pressed = event.target;
  }, true);
  for (const end of ["pointerup", "pointercancel"]) {
    document.addEventListener(end, () => {
      releaseTimer = setTimeout(() => {
        pressed = null;
        if (deferredFilter?.isConnected) htmx.trigger(deferredFilter, "submit");
        deferredFilter = null;
      }, 200);
    }, true);
  }
  document.addEventListener("htmx:beforeSwap", (event) => {
    const { requestConfig: { elt }, target, shouldSwap } = event.detail;
    if (!shouldSwap || !pressed || !target.contains(pressed) || !elt.matches("form.filter")) return;
    event.detail.shouldSwap = false;
    deferredFilter = elt;
  });

  // Leave empty parameters out of the URL.
  document.addEventListener("htmx:configRequest", (event) => {
    const values = event.detail.parameters;
    for (const name of Object.keys(values)) if (values[name] === "") delete values[name];
  });
})();
