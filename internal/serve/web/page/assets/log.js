// Drives an operation's log: filters it as the user types, follows it unless scrolled up, and shows clock or elapsed times. Without this
// script the server handles the same form.
(() => {
  "use strict";

  const form = document.querySelector("[data-log-filter]");
  const log = form && document.getElementById(form.dataset.logFilter);
  if (!log) return;
  const counter = document.querySelector("[data-log-count]");
  const follow = document.querySelector("[data-log-follow]");
  const value = (name) => form.elements[name].value;

  // --- rendering, with the same rules and wording as on the server ---

  function matchesFilter(line) {
    const level = value("level");
    return (level === "" || line.classList.contains(level) || (level === "warn" && line.classList.contains("error"))) &&
      (value("step") === "" || line.dataset.step === value("step")) &&
      line.lastElementChild.textContent.toLowerCase().includes(value("log").trim().toLowerCase());
  }

  const padTwo = (n) => String(n).padStart(2, "0");

  function formatElapsed(seconds) {
    const s = Math.max(0, Math.floor(seconds));
    const [h, m] = [Math.floor(s / 3600), Math.floor(s / 60) % 60];
    return h ? `+${h}:${padTwo(m)}:${padTwo(s % 60)}` : `+${padTwo(m)}:${padTwo(s % 60)}`;
  }

  function renderLine(line) {
    line.hidden = !matchesFilter(line);
    const time = line.querySelector("time");
    const first = log.querySelector("time");
    time.textContent = value("times") === "elapsed" ? formatElapsed((Date.parse(time.dateTime) - Date.parse(first.dateTime)) / 1000) : time.dateTime.slice(11, 19);
  }

  function updateCount() {
    const all = log.children.length;
    const shown = log.querySelectorAll(":scope > :not([hidden])").length;
    const total = all === 1 ? "1 line" : `${all} lines`;
    counter.textContent = shown === all ? total : `${shown} of ${total}`;
  }

  function addStepOption({ step, stepTitle }) {
    const list = form.elements.step;
    if (!step || [...list.options].some((o) => o.value === step)) return;
    list.add(new Option(stepTitle, step));
  }

  function renderLog() {
    const end = atEnd();
    for (const line of log.children) renderLine(line);
    log.classList.toggle("nowrap", value("wrap") === "no");
    updateCount();
    if (end) scrollToEnd();
    updateFollowButton();
  }

  // --- following ---

  let unread = 0;
  const atEnd = () => log.scrollHeight - log.scrollTop - log.clientHeight < 24;
  const scrollToEnd = () => (log.scrollTop = log.scrollHeight);

  function updateFollowButton() {
    if (atEnd()) unread = 0;
    follow.hidden = atEnd();
    follow.textContent = unread === 0 ? "Jump to end" : unread === 1 ? "1 new line" : `${unread} new lines`;
  }
  log.addEventListener("scroll", updateFollowButton);
  follow.addEventListener("click", () => {
    scrollToEnd();
    log.focus();
  });

  new MutationObserver((changes) => {
    for (const change of changes) {
      for (const line of change.addedNodes) {
        if (line.nodeType !== 1) continue;
        addStepOption(line.dataset);
        renderLine(line);
        if (!line.hidden) unread++;
      }
    }
    updateCount();
    updateFollowButton();
  }).observe(log, { childList: true });

  // --- the form; display settings are saved for the next log ---

  const savedSettings = ["times", "wrap"];

  function saveSettings() {
    try {
      for (const name of savedSettings) localStorage.setItem(`log-${name}`, value(name));
    } catch {
      // localStorage is unavailable
    }
  }

  function handleFormChange() {
    const q = new URLSearchParams();
    for (const [name, v] of new FormData(form)) if (v.trim() !== "") q.set(name, v.trim());
    history.replaceState(history.state, "", new URL(form.action).pathname + (q.size ? `?${q}` : ""));
    saveSettings();
    renderLog();
  }
  form.addEventListener("input", handleFormChange);
  form.addEventListener("submit", (event) => {
    event.preventDefault();
    handleFormChange();
  });

  const query = new URLSearchParams(location.search);
  try {
    for (const name of savedSettings) {
      const saved = localStorage.getItem(`log-${name}`);
      if (saved !== null && !query.has(name)) form.elements[name].value = saved;
    }
  } catch {
    // localStorage is unavailable
  }
  renderLog();
  scrollToEnd();
})();
