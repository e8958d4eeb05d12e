// Shows an error in a form or a card: below each field that it names, or else in the box for errors.
//
// An input stands for the API's field that has its `name`, or that its `data-field` lists.

import { commands, h } from "./words.js";

const boxOf = (container) => container.querySelector(":scope > .error");
const parts = (message, hint) => [...commands(message), hint ? h("small", {}, commands(hint)) : ""];

export function showError(container, { message, hint, fields = {} }) {
  const elsewhere = Object.entries(fields)
    .filter(([name, reason]) => !showAtField(inputOf(container, name), reason, hint))
    .map(([, reason]) => reason);
  container.querySelector("[aria-invalid=true]")?.focus();
  const rest = Object.keys(fields).length ? elsewhere.join("; ") : message;
  if (!rest) return;
  const box = boxOf(container);
  box.replaceChildren(...parts(rest, hint));
  box.hidden = false;
  box.scrollIntoView({ block: "nearest" });
}

export function clearErrors(container) {
  boxOf(container).hidden = true;
  for (const note of container.querySelectorAll(".at-field")) note.remove();
  for (const input of container.querySelectorAll("[aria-invalid]")) input.ariaInvalid = null;
}

// Null if several inputs stand for the field, because the error does not say which of them is wrong.
function inputOf(container, name) {
  const standsForIt = (input) => input.name === name || input.dataset.field?.split(" ").includes(name);
  const inputs = [...container.querySelectorAll(".field :is(input, select, textarea)")].filter(standsForIt);
  const shown = inputs.filter((input) => !input.closest("[hidden]"));
  return shown.length === 1 ? shown[0] : null;
}

function showAtField(input, reason, hint) {
  if (!input) return false;
  const field = input.closest(".field");
  const label = field.firstChild.textContent;
  const note = h("p", { class: "wrong at-field", role: "alert" }, parts(`${label}: ${reason}`, hint));
  input.ariaInvalid = "true";
  input.closest("details")?.setAttribute("open", "");
  field.after(note);
  note.scrollIntoView({ block: "nearest" });
  return true;
}
