// Shows an error in a form or a card: below each field that it names, or else in the box for errors.
//
// An input stands for the API's field that has its `name`, or that its `data-field` lists.

import { byId, commands, h } from "./words.js";

const boxOf = (container) => container.querySelector(":scope > .error");
const parts = (message, error) => [...commands(message), h("small", {}, advice(error))];

// An error that the web UI finds itself. A form shows it at the field of that name.
export const fieldError = (name, message) => Object.assign(new Error(message), { fields: { [name]: message } });

// Typed text as a segment of a request's path. Even if encoded, a slash or only dots would lead to another operation.
export function pathSegment(field, text) {
  if (/\/|^\.{0,2}$/.test(text)) throw fieldError(field, `'${text}' is not a name`);
  return encodeURIComponent(text);
}

// The hint of a problem, and the button of its `action`. That button replaces a command, which is then folded away.
export function advice({ hint = "", action }) {
  const words = hint && h("span", {}, commands(hint));
  if (!action) return [words];
  const onclick = () => {
    byId("dialog").close();
    location.hash = `#/${action.tab}`;
  };
  const shown = hint.includes("`") ? h("details", {}, h("summary", {}, "On the command line"), words) : words;
  return [shown, " ", h("button", { type: "button", onclick }, action.label)];
}

export function showError(container, error) {
  const { message, fields = {} } = error;
  const elsewhere = Object.entries(fields)
    .filter(([name, reason]) => !showAtField(inputOf(container, name), reason, error))
    .map(([, reason]) => reason);
  container.querySelector("[aria-invalid=true]")?.focus();
  const rest = Object.keys(fields).length ? elsewhere.join("; ") : message;
  if (!rest) return;
  const box = boxOf(container);
  box.replaceChildren(...parts(rest, error));
  box.hidden = false;
  box.dataset.code = error.code;
  box.scrollIntoView({ block: "nearest" });
}

// The request has still failed, so its error stays. But it must not say that the daemon is down.
export function noteDaemonIsBack() {
  for (const box of document.querySelectorAll(".error[data-code=daemon-not-running]:not([hidden])")) {
    box.dataset.code = "";
    box.replaceChildren("Nothing was done, because the daemon was down. It is back, so try again.");
  }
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

function showAtField(input, reason, error) {
  if (!input) return false;
  const field = input.closest(".field");
  const label = field.firstChild.textContent;
  const note = h("p", { class: "wrong at-field", role: "alert" }, parts(`${label}: ${reason}`, error));
  input.ariaInvalid = "true";
  input.closest("details")?.setAttribute("open", "");
  field.after(note);
  note.scrollIntoView({ block: "nearest" });
  return true;
}
