// Implements the search palette, the drawer of running operations and keyboard shortcuts. Without this script their links lead to
// ordinary pages.
(() => {
  "use strict";

  const byId = (id) => document.getElementById(id);
  const isEditable = (el) => el.isContentEditable || el.matches?.("textarea, select, input:not([type=checkbox], [type=radio], [type=button], [type=submit])");

  // --- dialogs: the browser traps focus, closes on Escape and restores focus ---

  const onOpen = { palette: openPalette, drawer: fillDrawer };

  function openDialog(id) {
    const dialog = byId(id);
    if (!dialog) return false; // the login page has none
    if (!dialog.open) {
      for (const other of document.querySelectorAll("dialog[open]")) other.close();
      for (const menu of document.querySelectorAll("details[data-menu][open]")) menu.open = false;
      dialog.showModal();
    }
    onOpen[id]?.();
    return true;
  }

  document.addEventListener("click", (event) => {
    if (event.target instanceof HTMLDialogElement) {
      const r = event.target.getBoundingClientRect(); // the click may be on the dialog or on its backdrop
      const inside = event.clientX >= r.left && event.clientX <= r.right && event.clientY >= r.top && event.clientY <= r.bottom;
      if (!inside) event.target.close();
      return;
    }
    const opener = event.target.closest?.("[data-opens]");
    if (!opener || event.ctrlKey || event.metaKey || event.shiftKey || event.button) return;
    if (openDialog(opener.dataset.opens)) event.preventDefault();
  });

  // fetchFragment returns a piece of HTML. It goes to the login page if the session has expired.
  async function fetchFragment(address, signal) {
    const response = await fetch(address, { signal, headers: { Accept: "text/html" } });
    if (response.redirected) {
      location.assign("/login?next=" + encodeURIComponent(location.pathname + location.search));
      throw new DOMException("log in first", "AbortError");
    }
    if (!response.ok) throw new Error(`HTTP ${response.status}`);
    return response.text();
  }

  // --- the palette ---

  const input = byId("palette-words");
  const list = byId("palette-hits");
  let lastQuery = null; // the query of the shown or pending results
  let searchDone = Promise.resolve();
  let request;
  let debounceTimer;
  let selectedByKey = false; // a selection made with the keyboard carries over to later results

  const options = () => [...list.querySelectorAll("[role=option]")];
  const selectedOption = () => list.querySelector("[aria-selected=true]");

  function selectOption(option) {
    selectedOption()?.setAttribute("aria-selected", "false");
    if (!option) {
      input.removeAttribute("aria-activedescendant");
      return;
    }
    option.setAttribute("aria-selected", "true");
    input.setAttribute("aria-activedescendant", option.id);
    option.scrollIntoView({ block: "nearest" });
  }

  // addPanelHits adds the current page's matching panels to the results.
  function addPanelHits(text) {
    const parts = text.toLowerCase().split(/\s+/).filter(Boolean);
    const matches = [...document.querySelectorAll("main details.panel > summary")].filter((summary) =>
      parts.every((word) => summary.textContent.toLowerCase().includes(word)));
    if (!matches.length) return;
    const group = document.createElement("div");
    group.setAttribute("role", "group");
    group.setAttribute("aria-label", "On this page");
    const name = document.createElement("div");
    name.className = "hits-name";
    name.textContent = "On this page";
    group.append(name);
    matches.slice(0, 8).forEach((summary, i) => {
      const option = document.createElement("button");
      option.type = "button";
      option.className = "hit";
      option.id = `hit-here-${i}`;
      option.tabIndex = -1;
      option.setAttribute("role", "option");
      option.setAttribute("aria-selected", "false");
      option.textContent = summary.textContent.trim();
      option.addEventListener("click", () => {
        byId("palette").close();
        summary.parentElement.open = true;
        summary.focus();
        summary.scrollIntoView({ block: "center" });
      });
      group.append(option);
    });
    list.append(group);
  }

  // Ignore leading slashes: "/" is also the key that opens the palette.
  const currentQuery = () => input.value.replace(/^\/+/, "").trim();

  function ensureSearched() {
    clearTimeout(debounceTimer);
    const text = currentQuery();
    if (text === lastQuery) return searchDone;
    lastQuery = text;
    request?.abort();
    request = new AbortController();
    searchDone = runSearch(text, request.signal);
    return searchDone;
  }

  async function runSearch(text, signal) {
    let status = "";
    try {
      const html = await fetchFragment("/search/hits?q=" + encodeURIComponent(text), signal);
      const before = selectedByKey ? selectedOption()?.textContent : null;
      list.innerHTML = html;
      addPanelHits(text);
      const n = options().length;
      status = n ? `${n} found` : `No results for “${text}”`;
      selectOption(options().find((option) => option.textContent === before) ?? (text ? options()[0] : null));
      list.scrollTop = 0;
    } catch (error) {
      if (error.name === "AbortError") return;
      lastQuery = null;
      list.replaceChildren();
      status = `Request failed: ${error.message}. Press Enter to open the search page.`;
    }
    byId("palette-said").textContent = status;
  }

  function openPalette() {
    input.focus();
    input.select();
    ensureSearched();
  }

  if (input) {
    input.addEventListener("input", () => {
      clearTimeout(debounceTimer);
      debounceTimer = setTimeout(ensureSearched, 60);
      selectedByKey = false;
    });
    input.addEventListener("keydown", (event) => {
      if (event.key !== "ArrowDown" && event.key !== "ArrowUp") return;
      event.preventDefault();
      selectedByKey = true;
      const all = options();
      const at = all.indexOf(selectedOption());
      selectOption(all[event.key === "ArrowDown" ? (at + 1) % all.length : (Math.max(at, 0) + all.length - 1) % all.length]);
    });
    byId("palette-form").addEventListener("submit", async (event) => {
      event.preventDefault();
      await ensureSearched();
      const option = selectedOption();
      if (option) option.click();
      else location.assign("/search?q=" + encodeURIComponent(currentQuery()));
    });
    list.addEventListener("mousemove", (event) => {
      const option = event.target.closest("[role=option]");
      if (option && option !== selectedOption()) selectOption(option);
    });
  }

  // --- the drawer: reloaded whenever the page's stream reports activity ---

  async function fillDrawer() {
    let html;
    try {
      html = await fetchFragment("/running");
    } catch (error) {
      if (error.name === "AbortError") return;
      const message = document.createElement("p");
      message.textContent = `Request failed: ${error.message}.`;
      byId("drawer-list").replaceChildren(message);
      return;
    }
    Idiomorph.morph(byId("drawer-list"), html, { morphStyle: "outerHTML" });
  }

  document.addEventListener("renewed", (event) => {
    if (event.target.id === "running" && byId("drawer")?.open) fillDrawer();
  });

  // --- keys ---

  const singleKeysEnabled = () => {
    try {
      return localStorage.getItem("keys") !== "off";
    } catch {
      return true; // localStorage is unavailable
    }
  };
  const singleKeysBox = byId("keys-single");
  if (singleKeysBox) {
    singleKeysBox.checked = singleKeysEnabled();
    singleKeysBox.addEventListener("change", () => {
      try {
        localStorage.setItem("keys", singleKeysBox.checked ? "on" : "off");
      } catch {
        singleKeysBox.checked = true;
      }
    });
  }

  // rows returns the visible rows of tables and table-like lists.
  const rows = () => [...document.querySelectorAll("main tbody tr, main .needs > li, main .vital-list > li[id], main ul.hits > li")].filter((row) => row.getClientRects().length);
  let focusedRowID; // finds the row again after an update has replaced it

  function moveFocus(delta) {
    const all = rows();
    if (!all.length) return;
    const current = document.activeElement.closest?.("tr, li");
    let i = all.indexOf(current);
    if (i < 0 && focusedRowID) i = all.findIndex((row) => row.id === focusedRowID);
    i = i < 0 ? (delta > 0 ? 0 : all.length - 1) : Math.min(all.length - 1, Math.max(0, i + delta));
    focusRow(all[i]);
  }

  function focusRow(row) {
    focusedRowID = row.id;
    let target = row.querySelector("th a[href], a[href], button:not([hidden])");
    if (!target) {
      row.tabIndex = -1;
      target = row;
    }
    target.focus({ preventScroll: true });
    row.scrollIntoView({ block: "nearest" });
  }

  const row = () => document.activeElement.closest?.("main tbody tr, main .needs > li");

  const actions = {
    "/": () => openDialog("palette"),
    "?": () => openDialog("keys"),
    r: () => openDialog("drawer"),
    j: () => moveFocus(1),
    k: () => moveFocus(-1),
    x: (event) => {
      const box = row()?.querySelector("input[type=checkbox]");
      box?.dispatchEvent(new MouseEvent("click", { bubbles: true, cancelable: true, shiftKey: event.shiftKey }));
    },
    m: () => {
      const menu = row()?.querySelector("summary, [aria-haspopup]");
      menu?.focus();
      menu?.click();
    },
    f: () => {
      const search = document.querySelector("main [data-search]");
      search?.focus();
      search?.select();
    },
  };

  let goDeadline; // after "g", the time until which the next key picks a page
  document.addEventListener("keydown", (event) => {
    if ((event.ctrlKey || event.metaKey) && !event.altKey && !event.shiftKey && event.key.toLowerCase() === "k") {
      if (openDialog("palette")) event.preventDefault();
      return;
    }
    if (event.ctrlKey || event.metaKey || event.altKey || event.isComposing || isEditable(event.composedPath()[0])) return; // the editor's text is in a shadow root
    if (document.querySelector("dialog[open]") || !singleKeysEnabled()) return;
    const key = event.key.length === 1 ? event.key.toLowerCase() : event.key;
    if (goDeadline > Date.now()) {
      goDeadline = 0;
      const to = document.querySelector(`.rail [data-go="${CSS.escape(key)}"]`);
      if (to) {
        event.preventDefault();
        to.click();
      }
      return;
    }
    if (key === "g") {
      goDeadline = Date.now() + 1500;
      return;
    }
    if (Object.hasOwn(actions, key)) {
      event.preventDefault();
      actions[key](event);
    }
  });

  // --- menus: arrow keys move; Escape or leaving the menu closes it ---

  const menuItems = (menu) => [...menu.querySelectorAll("a[href], button, input, select")].filter((el) => el.getClientRects().length && !el.disabled);

  document.addEventListener("keydown", (event) => {
    const menu = event.target.closest?.("details[data-menu]");
    if (!menu?.open) return;
    if (event.key === "Escape") {
      menu.open = false;
      menu.querySelector("summary").focus();
      return;
    }
    if ((event.key !== "ArrowDown" && event.key !== "ArrowUp") || isEditable(event.target)) return;
    event.preventDefault();
    const all = menuItems(menu);
    const i = all.indexOf(event.target) + (event.key === "ArrowDown" ? 1 : -1);
    all[(i + all.length) % all.length]?.focus();
  });
  document.addEventListener("focusout", (event) => {
    const menu = event.target.closest?.("details[data-menu][open]");
    if (menu && event.relatedTarget && !menu.contains(event.relatedTarget)) menu.open = false;
  });
  document.addEventListener("click", (event) => {
    for (const menu of document.querySelectorAll("details[data-menu][open]")) if (!menu.contains(event.target)) menu.open = false;
  });
})();
