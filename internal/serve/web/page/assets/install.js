// Makes the wizard's first button say how many servers it restarts. Without this script its label has no number.
(() => {
  "use strict";

  const form = document.getElementById("wizard-servers");
  const button = document.getElementById("wizard-prepare");
  if (!form) return;

  function label() {
    const all = form.elements.all;
    if (all?.checked) return `Restart up to ${all.dataset.total} servers and inspect their disks`;
    const n = form.querySelectorAll("[data-restarts]:checked:enabled").length;
    if (n > 0) return n === 1 ? "Restart 1 server and inspect its disks" : `Restart ${n} servers and inspect their disks`;
    const noneTicked = !form.querySelector("[name=server]:checked");
    return noneTicked && form.querySelector("[data-restarts]") ? "Restart and inspect disks" : "Continue to disks";
  }

  const update = () => (button.textContent = label());
  for (const name of ["change", "htmx:afterSettle"]) document.addEventListener(name, update);
  addEventListener("pageshow", update); // the browser may restore ticks
})();
