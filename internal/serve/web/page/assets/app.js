// Enhances all pages: counts selected rows, keeps times current and copies text. The pages also work without this script.
(() => {
  "use strict";

  // --- times, formatted as on the server ---

  const formatAgo = (s) =>
    s < 5 ? "just now" : s < 60 ? `${Math.floor(s)} s ago` : s < 3600 ? `${Math.floor(s / 60)} min ago`
      : s < 172800 ? `${Math.floor(s / 3600)} h ago` : `${Math.floor(s / 86400)} d ago`;
  const formatDuration = (s) => {
    s = Math.floor(Math.max(0, s));
    if (s >= 172800) return `${Math.floor(s / 86400)} d`;
    return s < 1 ? "< 1 s" : s < 60 ? `${s} s` : s < 3600 ? `${Math.floor(s / 60)} min ${s % 60} s` : `${Math.floor(s / 3600)} h ${Math.floor((s % 3600) / 60)} min`;
  };
  const formatMoment = (at, age) => {
    const format = (options) => at.toLocaleString("en-GB", options);
    const clock = format({ hour: "2-digit", minute: "2-digit" });
    return age < 20 * 3600 ? clock : age < 6 * 86400 ? `${format({ weekday: "long" })}, ${clock}` : format({ day: "numeric", month: "long" });
  };

  // The browser's clock may be wrong, so times use the server's clock as of when it rendered the page.
  const clockOffset = Date.parse(document.querySelector("meta[name=now]")?.content) - Date.now() || 0;

  function updateTimes() {
    if (document.hidden) return;
    for (const el of document.querySelectorAll("time[data-ago], time[data-since]")) {
      const seconds = Math.max(0, (Date.now() + clockOffset - Date.parse(el.dateTime)) / 1000);
      const text = el.hasAttribute("data-ago") ? formatAgo(seconds) : formatDuration(seconds);
      if (el.textContent !== text) el.textContent = text;
    }
    for (const el of document.querySelectorAll("time[data-local]")) {
      const at = new Date(el.dateTime);
      const text = formatMoment(at, (Date.now() + clockOffset - at) / 1000);
      if (el.textContent !== text) el.textContent = text;
    }
    for (const el of document.querySelectorAll("time[data-until]")) {
      const left = (Date.parse(el.dateTime) - Date.now() - clockOffset) / 1000;
      if (left > 0) el.textContent = formatDuration(left);
      else el.closest("[data-while]")?.remove();
    }
  }
  updateTimes();
  setInterval(updateTimes, 1000);
  document.addEventListener("renewed", updateTimes); // the stream sends times in UTC

  // --- row selection: the count, and ranges with shift ---

  let lastClicked;
  const rowCheckboxNames = ["server", "stopped", "operation"];
  const rowCheckboxes = (form) => [...form.elements].filter((box) => rowCheckboxNames.includes(box.name) && box.type === "checkbox");
  function updateSelection(form) {
    const all = form.elements.all;
    const n = all?.checked ? Number(all.dataset.total) : rowCheckboxes(form).filter((box) => box.checked).length;
    const noun = form.dataset.bulk || "server";
    form.querySelector("[data-count]").textContent = n === 0 ? `Select ${noun}s to` : n === 1 ? `1 ${noun} selected:` : `${n} ${noun}s selected:`;
    for (const button of form.querySelectorAll(".chosen button")) {
      const { takes } = button.dataset; // the button applies only to checkboxes with this name
      const count = takes ? rowCheckboxes(form).filter((box) => box.checked && box.name === takes).length : n;
      button.disabled = count === 0;
      if (takes) button.textContent = (button.dataset.word ??= button.textContent) + (count > 1 ? ` ${count}` : "");
    }
  }
  document.addEventListener("click", (event) => {
    const box = event.target;
    if (!(box instanceof HTMLInputElement) || !rowCheckboxNames.includes(box.name) || !box.form || !box.form.hasAttribute("data-bulk")) return;
    if (event.shiftKey && lastClicked && lastClicked.form === box.form) {
      const boxes = rowCheckboxes(box.form);
      const [from, to] = [boxes.indexOf(lastClicked), boxes.indexOf(box)].sort((a, b) => a - b);
      for (const between of boxes.slice(from, to + 1)) between.checked = box.checked;
    }
    lastClicked = box;
    if (box.form.elements.all && !box.checked) box.form.elements.all.checked = false;
    updateSelection(box.form);
  });
  document.addEventListener("counted", (event) => updateSelection(event.target), true);

  // --- grids of squares: one tab stop, arrow keys move within the grid ---

  document.addEventListener("keydown", (event) => {
    const from = event.target.closest?.(".squares a.square");
    if (!from || event.altKey || event.ctrlKey || event.metaKey) return;
    const all = [...from.closest(".squares").querySelectorAll("a.square")];
    const at = all.indexOf(from);
    const { left, top } = from.getBoundingClientRect();
    // direction is 1 for the row below and -1 for the row above.
    const nearestInNextRow = (direction) => {
      const distance = (square) => {
        const box = square.getBoundingClientRect();
        return direction * (box.top - top) * 10000 + Math.abs(box.left - left);
      };
      return all.filter((square) => direction * (square.getBoundingClientRect().top - top) > 4).sort((a, b) => distance(a) - distance(b))[0];
    };
    const to = { ArrowRight: () => all[at + 1], ArrowLeft: () => all[at - 1], ArrowDown: () => nearestInNextRow(1), ArrowUp: () => nearestInNextRow(-1), Home: () => all[0], End: () => all.at(-1) }[event.key];
    if (!to) return;
    event.preventDefault();
    const next = to();
    if (!next) return;
    from.tabIndex = -1;
    next.tabIndex = 0;
    next.focus();
  });

  // --- copying ---

  // The Clipboard API is available only on https and localhost. Elsewhere copy falls back to execCommand.
  async function copy(text) {
    try {
      return await navigator.clipboard.writeText(text);
    } catch {
      // fall back to execCommand
    }
    const textarea = document.createElement("textarea");
    textarea.value = text;
    textarea.className = "visually-hidden";
    document.body.append(textarea);
    const focused = document.activeElement;
    textarea.select();
    const done = document.execCommand("copy");
    textarea.remove();
    focused?.focus();
    if (!done) throw new Error("the browser does not let us copy");
  }

  document.addEventListener("click", async (event) => {
    const button = event.target.closest("[data-copy], [data-copy-text]");
    if (!button) return;
    let message = "Copied";
    try {
      await copy(button.dataset.copyText ?? document.querySelector(button.dataset.copy).textContent);
    } catch {
      message = "Copy failed";
    }
    const originalLabel = [...button.childNodes];
    button.replaceChildren(message);
    button.setAttribute("aria-live", "polite");
    setTimeout(() => {
      if (button.textContent === message) button.replaceChildren(...originalLabel);
    }, 1500);
  });

  const seenLogs = new WeakSet(); // logs are scrolled to the end only once
  function enhance(root) {
    for (const el of root.querySelectorAll("[data-copy][hidden], [data-copy-text][hidden], [data-scripted][hidden]")) el.hidden = false;
    for (const form of root.querySelectorAll("form[data-bulk]")) updateSelection(form);
    for (const button of root.querySelectorAll(".filter .submit")) button.hidden = true; // typing already filters
    for (const log of root.querySelectorAll("[data-log]")) {
      if (!seenLogs.has(log)) log.scrollTop = log.scrollHeight;
      seenLogs.add(log);
    }
  }
  enhance(document);
  document.addEventListener("renewed", (event) => enhance(event.target));
  document.addEventListener("htmx:afterSettle", (event) => enhance(event.detail.elt.parentElement || document));
})();
