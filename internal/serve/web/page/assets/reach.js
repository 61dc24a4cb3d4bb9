// Tracks whether the manager is reachable and the session valid. Other scripts report the state here, and the page header shows it.
window.reach = (() => {
  "use strict";

  const reconnecting = document.getElementById("reconnecting");
  const loggedOut = document.getElementById("logged-out");
  let noticeTimer = 0; // delays the notice, so that short interruptions do not show
  let current = "here";

  // is sets the state: "here", "away" (no usable response) or "out" (logged out).
  function is(state) {
    if (!loggedOut) return; // the login page has neither notice
    current = state;
    loggedOut.hidden = state !== "out";
    if (state === "away") {
      if (!document.hidden) noticeTimer ||= setTimeout(() => (reconnecting.hidden = false), 1000);
      return;
    }
    clearTimeout(noticeTimer);
    noticeTimer = 0;
    reconnecting.hidden = true;
  }

  // ask probes the manager and returns the state.
  async function ask() {
    const response = await fetch("/running", { method: "HEAD", redirect: "manual" }).catch(() => null);
    return response?.ok ? "here" : response?.type === "opaqueredirect" ? "out" : "away";
  }

  // Not every page has a stream that would detect recovery.
  addEventListener("focus", async () => {
    if (current !== "here") is(await ask());
  });

  loggedOut?.querySelector("a").addEventListener("click", ({ currentTarget: link }) => {
    link.href = "/login?next=" + encodeURIComponent(location.pathname + location.search);
    link.target = document.querySelector("form[data-written]") ? "_blank" : ""; // keep unsaved text in this tab
  });

  return { is, ask };
})();
