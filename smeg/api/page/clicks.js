// A browser drops a click if its target is replaced while the button is down. So updates wait for the click to end.

let current = Promise.resolve();
let end = () => {};

export const clickEnded = () => current;

function begin({ button, target }) {
  if (button !== 0 || !target.closest(".row, button, a")) return;
  end();
  current = new Promise((resolve) => (end = resolve));
}

addEventListener("pointerdown", begin, true);
// The click event follows `pointerup` in the same task.
for (const type of ["pointerup", "pointercancel"]) addEventListener(type, () => setTimeout(end), true);
addEventListener("blur", () => end());
