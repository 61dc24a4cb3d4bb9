// Applies the page's event stream: changed parts and new log lines. Only one stream is open at a time, and it resumes where the previous
// one ended. Without this script the user has to reload the page.
(() => {
  "use strict";

  // --- parts ---

  // Updates skip forms with unsaved input and elements marked data-keep.
  const isPreserved = (node) =>
    node.nodeType === 1 && (node.hasAttribute("data-keep") || (node.tagName === "FORM" && node.hasAttribute("data-dirty")));

  const callbacks = {
    beforeNodeMorphed: (old, fresh) => {
      if (old.tagName === "DETAILS" && old.id !== fresh.id) old.open = fresh.open; // it is another fold
      return !isPreserved(old);
    },
    beforeAttributeUpdated: (name, node) => !(name === "open" && node.tagName === "DETAILS"),
  };

  // A part may be inside a form. The user's input survives an update of the part if its field still exists.
  const isCheckable = (field) => field.type === "radio" || field.type === "checkbox";
  const initialValue = (field) => field.defaultValue ?? (field.querySelector("[selected]") ?? field.options[0])?.value;
  const isChanged = (field) =>
    field.form?.dataset.dirty === "refused" || (isCheckable(field) ? field.checked !== field.defaultChecked : field.value !== initialValue(field));

  function fieldsByKey(part) {
    const all = new Map();
    for (const field of part.querySelectorAll("input:not([type=hidden], [type=file]), textarea, select")) {
      let key = [field.form?.getAttribute("action"), field.name, isCheckable(field) ? field.value : ""].join("\n");
      while (all.has(key)) key += "\n";
      all.set(key, field);
    }
    return all;
  }

  function saveFields(part) {
    const all = [...fieldsByKey(part)].filter(([, field]) => isChanged(field));
    return all.map(([key, { value, checked }]) => ({ key, value, checked }));
  }

  function restoreFields(part, state) {
    const fields = fieldsByKey(part);
    for (const { key, value, checked } of state) {
      const field = fields.get(key);
      if (!field) continue;
      if (field.type === "checkbox" || (field.type === "radio" && checked)) field.checked = checked;
      else if (!isCheckable(field) && field.value !== value && (!field.options || [...field.options].some((o) => o.value === value))) field.value = value;
    }
  }

  function patchPart(event) {
    const template = document.createElement("template");
    template.innerHTML = event.data;
    const fresh = template.content.firstElementChild;
    const old = fresh && document.getElementById(fresh.id);
    if (!old) return;
    const state = saveFields(old);
    const typing = document.activeElement?.matches("input, textarea, select");
    Idiomorph.morph(old, fresh, { morphStyle: "outerHTML", ignoreActiveValue: typing, callbacks });
    const updated = document.getElementById(fresh.id);
    if (!updated) return;
    restoreFields(updated, state);
    htmx.process(updated);
    updated.dispatchEvent(new CustomEvent("renewed", { bubbles: true }));
  }

  // --- the browser tab follows the badge in the top bar ---

  document.addEventListener("renewed", ({ target }) => {
    if (target.id !== "running") return;
    document.title = target.dataset.mark + document.title.replace(/^[✕!↻] /, ""); // the marks of badge.go
    const icon = document.querySelector("link[rel=icon]");
    if (icon.getAttribute("href") !== target.dataset.icon) icon.href = target.dataset.icon;
  });

  // --- the log ---

  function appendLogLine(event) {
    const template = document.createElement("template");
    template.innerHTML = event.data;
    const fresh = template.content.firstElementChild;
    const log = fresh && document.getElementById(fresh.dataset.of);
    if (!log || document.getElementById(fresh.id)) return;
    const atEnd = log.scrollHeight - log.scrollTop - log.clientHeight < 24;
    log.append(fresh);
    if (atEnd) log.scrollTop = log.scrollHeight;
  }

  // --- the connection ---

  const idleTimeout = 40000; // ms; the server sends a heartbeat every 15 s
  const hiddenTimeout = 20000; // ms
  let stream = null; // the element with the stream's URL and EventSource; a filter replaces it
  let lastEventAt = 0;
  let attempts = 0;
  let retryTimer;

  const events = {
    patch: patchPart,
    log: appendLogLine,
    seen: (event) => (stream.dataset.live = event.data), // the URL to resume from
    here: () => {},
    reload: () => {
      close();
      delete stream.dataset.live; // do not ask again if the user cancels the reload
      location.reload();
    },
  };

  function close() {
    clearTimeout(retryTimer);
    stream?.source?.close();
    if (stream) stream.source = null;
  }

  function connect() {
    close();
    stream = document.getElementById("stream");
    if (!stream?.dataset.live) return;
    const source = (stream.source = new EventSource(stream.dataset.live));
    lastEventAt = Date.now();
    for (const [name, handle] of Object.entries(events)) {
      source.addEventListener(name, (event) => {
        lastEventAt = Date.now();
        handle(event);
      });
    }
    source.addEventListener("open", () => {
      lastEventAt = Date.now();
      attempts = 0;
      reach.is("here");
    });
    source.addEventListener("error", () => reconnect(source.readyState === EventSource.CLOSED));
  }

  // reconnect retries with exponential backoff. A refused connection may mean that the session has ended.
  async function reconnect(refused) {
    close();
    retryTimer = setTimeout(connect, Math.min(500 * 2 ** attempts++, 30000));
    const loggedOut = refused && (await reach.ask()) === "out";
    if (attempts > 0) reach.is(loggedOut ? "out" : "away");
  }

  setInterval(() => {
    if (stream?.source && Date.now() - lastEventAt > idleTimeout) reconnect();
  }, 1000);

  // Browsers allow few connections per host, so a hidden page closes its stream after a while.
  const ensureConnected = () => stream?.source || connect();
  let hiddenTimer;
  document.addEventListener("visibilitychange", () => {
    clearTimeout(hiddenTimer);
    if (document.hidden) hiddenTimer = setTimeout(close, hiddenTimeout);
    else ensureConnected();
  });
  addEventListener("focus", ensureConnected); // the user may have logged in from another window

  document.addEventListener("htmx:afterSettle", () => {
    if (document.getElementById("stream") !== stream) connect();
  });
  connect();
})();
