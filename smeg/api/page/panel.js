// The parts that the tabs with lists and forms share.
//
// A tab's function gets {client, world, mesh, changed, refresh, choose, signOut}, and returns a panel:
// {parts, refresh}. `parts` are its elements. app.js calls `refresh` at once and after each of its own refreshes, and
// shows what that throws.

import { errorBox } from "./dialog.js";
import { commands, h } from "./words.js";

export const hint = (text) => h("p", { class: "hint" }, commands(text));

export const empty = (text) => h("p", { class: "none" }, text);

export const button = (text, onclick, kind = null) => h("button", { type: "button", class: kind, onclick }, text);

// Marks a control or a card that is hidden where this machine is no admin. See `showAuthority`.
export function forAdmins(element) {
  element.classList.add("for-admins");
  return element;
}

export const card = (title, ...parts) =>
  h("section", { class: "card", "aria-label": title }, h("h2", {}, title), ...parts, errorBox());

// An element that `show(data)` fills with `render(data)`. Equal data changes nothing, so that selected text stays.
export function liveList(render) {
  const element = h("div", { class: "stack" });
  let shown = null;
  const show = (data) => {
    const content = JSON.stringify(data);
    if (content === shown) return;
    shown = content;
    const focused = element.contains(document.activeElement) && document.activeElement.closest("tr, p")?.textContent;
    element.replaceChildren(...render(data).flat().filter(Boolean));
    const buttons = [...element.querySelectorAll("button")];
    if (focused) buttons.find((one) => one.closest("tr, p")?.textContent === focused)?.focus();
  };
  return { element, show };
}
