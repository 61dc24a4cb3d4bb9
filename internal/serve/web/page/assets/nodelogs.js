// Drives the node log viewer: loads older and newer lines on scroll and drops distant ones, so that a million lines scroll as fast as a
// hundred. At its end the list follows new lines. Without this script, links lead to older and newer pages.
(() => {
  "use strict";

  const maxLines = 1500;
  const fetchMargin = 600; // px from either end of the list at which more lines are fetched
  const maxLineDelay = 3000; // ms that a line may arrive after a newer line from another node
  let log = null;
  let busy = false;
  let failures = 0; // consecutive failed requests
  let jumpPending = false; // a jump to the end is waiting for the newest lines

  const hasNewest = () => "newest" in log.dataset;
  const atEnd = () => log.scrollHeight - log.scrollTop - log.clientHeight < 24;
  const nearStart = () => log.scrollTop < fetchMargin;
  const nearEnd = () => log.scrollHeight - log.scrollTop - log.clientHeight < fetchMargin;
  const scrollToEnd = () => (log.scrollTop = log.scrollHeight);
  const button = () => log.parentElement.querySelector("[data-newest-lines]");
  const updateButton = () => (button().hidden = hasNewest() && atEnd());

  async function fetchLines(params, from = log.dataset.lines) {
    const response = await fetch(`${from}&${new URLSearchParams(params)}`, { redirect: "manual" }).catch(() => null);
    if (!response?.ok) {
      failures++;
      if (response?.type === "opaqueredirect") reach.is("out");
      else if (failures > 1) reach.is("away");
      return null;
    }
    if (failures > 0) reach.is("here");
    failures = 0;
    const box = document.createElement("template");
    box.innerHTML = await response.text();
    return { items: [...box.content.children], more: response.headers.has("X-More") };
  }

  // preserveScroll runs change and keeps line at the same position on the screen.
  function preserveScroll(line, change) {
    const oldTop = line.offsetTop;
    change();
    log.scrollTop += line.offsetTop - oldTop;
  }

  // prependOlder and appendNewer do nothing if the user has scrolled away, since they could drop the visible lines.
  function prependOlder({ items, more }) {
    if (!nearStart()) return;
    preserveScroll(log.firstElementChild, () => log.prepend(...items));
    if (!more) delete log.dataset.older;
    while (log.children.length > maxLines) {
      log.lastElementChild.remove();
      delete log.dataset.newest;
    }
  }

  function dropOldest() {
    if (log.children.length <= maxLines) return;
    preserveScroll(log.lastElementChild, () => {
      while (log.children.length > maxLines) log.firstElementChild.remove();
    });
    log.dataset.older = "";
  }

  function appendNewer({ items, more }) {
    if (!nearEnd()) return;
    log.append(...items);
    if (!more) log.dataset.newest = "";
    dropOldest();
  }

  function replaceLines({ items, more }) {
    jumpPending = false;
    if (items.length === 0) return;
    log.replaceChildren(...items);
    log.dataset.newest = "";
    if (more) log.dataset.older = "";
    scrollToEnd();
  }

  // mergeNewLines inserts lines in order, or replaces the list if there is more than a page of them. If the user has scrolled away, it does
  // nothing and the lines are fetched again later.
  function mergeNewLines(found) {
    if (!atEnd()) return;
    if (found.more) return replaceLines(found);
    const knownIDs = new Set([...log.children].slice(-found.items.length - 500).map((line) => line.dataset.id));
    for (const item of found.items) {
      if (knownIDs.has(item.dataset.id)) continue;
      let before = log.lastElementChild;
      while (before && before.dataset.id > item.dataset.id) before = before.previousElementSibling;
      if (before) before.after(item);
    }
    dropOldest();
    scrollToEnd();
  }

  // load fetches lines and passes them to handle, one request at a time. It drops the response if the list has been replaced, and
  // afterwards handles any scrolling that happened during the request.
  async function load(params, handle) {
    if (busy) return;
    busy = true;
    const requestedLog = log;
    const found = await fetchLines(params).catch(() => null);
    const usable = found && log === requestedLog && log.isConnected;
    if (usable) handle(found);
    busy = false;
    if (usable) handleScroll();
    else if (log) updateButton(); // the next tick retries
  }

  function handleScroll() {
    updateButton();
    if (jumpPending) jumpToEnd();
    else if (nearStart() && "older" in log.dataset) load({ before: log.firstElementChild.dataset.id }, prependOlder);
    else if (nearEnd() && !hasNewest()) load({ after: log.lastElementChild.dataset.id }, appendNewer);
  }

  // jumpToEnd shows the newest lines, after any request in flight has finished.
  function jumpToEnd() {
    jumpPending = !hasNewest();
    if (jumpPending) load({}, replaceLines);
    else scrollToEnd();
  }

  // attachToLog finds the list element, which a filter may have replaced.
  function attachToLog() {
    const current = document.querySelector("[data-lines]");
    if (current === log) return;
    log = current;
    jumpPending = false;
    if (!log) return;
    log.closest("section").querySelector("[data-unscripted]").hidden = true;
    if (!new URLSearchParams(location.search).has("after")) scrollToEnd();
    button().addEventListener("click", jumpToEnd);
    updateButton();
  }

  // pollForFirstLine reloads an empty page once a line has arrived.
  async function pollForFirstLine() {
    const placeholder = document.querySelector("[data-awaits]");
    if (!placeholder || busy || document.hidden) return;
    busy = true;
    const found = await fetchLines({}, placeholder.dataset.awaits).catch(() => null);
    busy = false;
    if (found && found.items.length > 0 && placeholder.isConnected) location.reload();
  }

  document.addEventListener("scroll", (event) => event.target === log && handleScroll(), true);
  document.addEventListener("htmx:afterSettle", attachToLog);
  setInterval(() => {
    attachToLog();
    if (!log) return pollForFirstLine();
    if (document.hidden) return;
    handleScroll();
    if (!hasNewest() || !atEnd()) return;
    const last = Date.parse(log.lastElementChild.dataset.id.slice(0, 23) + "Z");
    load({ after: new Date(last - maxLineDelay).toISOString().replace("Z", "000000Z"), newest: "true" }, mergeNewLines);
  }, 1000);
  attachToLog();
})();
