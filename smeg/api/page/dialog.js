// Forms, the dialog that shows one form at a time, and parts that several forms share.

import { copyText } from "./clipboard.js";
import { clearErrors, showError } from "./form_errors.js";
import { toast } from "./toasts.js";
import { byId, commands, errorText, h } from "./words.js";

const PATIENCE = 10000; // milliseconds for which a request keeps its dialog open

export const dialogElement = () => byId("dialog");

export function close() {
  dialogElement().close();
}

const subjects = new WeakMap(); // for a form, the rows of the machines that it is about

// Lets `closeIfGone` close the present form once all these machines are gone, and show the message.
export function closeWithout(rows, message) {
  subjects.set(dialogElement().firstChild, { rows, message });
}

export function closeIfGone(world) {
  const subject = subjects.get(dialogElement().firstChild);
  // A form that is sending reports its own outcome.
  const isIdle = dialogElement().matches("[open]:not(:has([type=submit]:disabled))");
  if (!isIdle || !subject?.rows.every((row) => world.isGone(row))) return;
  close();
  toast(subject.message);
}

// Until the next form opens, Escape asks, and only a button closes the dialog. This is for a secret.
export function askAtEscape() {
  dialogElement().setAttribute("closedby", "none");
}

// Some browsers do not know the attribute `closedby`.
document.addEventListener("keydown", (event) => {
  if (event.key === "Escape" && dialogElement().matches("[open]:has(.cancel:disabled)")) event.preventDefault();
  if (event.key !== "Escape" || !dialogElement().matches("[open][closedby=none]")) return;
  event.preventDefault();
  const question = dialogElement().querySelector(".error");
  question.textContent = "This cannot be shown again. Have you saved it? Then press Close.";
  question.hidden = false;
  dialogElement().querySelector(".cancel").focus();
});

const isFocusLost = () => document.activeElement.matches("body, dialog:not([open]) *");

// A dialog gives the focus back to the button that has opened it. In this container, a refresh may replace that button.
export function restoreFocusIn(container) {
  const buttons = () => [...container.querySelectorAll("button")];
  let opener = -1;
  document.addEventListener("focusin", ({ target }) => {
    if (!dialogElement().contains(target)) opener = buttons().indexOf(target);
  });
  dialogElement().addEventListener("close", () => isFocusLost() && buttons()[opener]?.focus({ preventScroll: true }));
}

export const errorBox = () => h("p", { class: "wrong error", role: "alert", hidden: true });

export const caution = (text) => h("p", { class: "caution" }, commands(text));

// Opens a form in the dialog.
export function open(title, fields, button, done, dangerous = false) {
  const cancel = h("button", { type: "button", class: "cancel", onclick: close }, button ? "Cancel" : "Close");
  const element = form([h("h2", { id: "dialog-title" }, title), ...fields], button, done, {
    kind: dangerous ? "danger" : "main",
    beside: [cancel],
  });
  dialogElement().removeAttribute("closedby");
  dialogElement().replaceChildren(element);
  if (!dialogElement().open) dialogElement().showModal();
  dialogElement().scrollTop = 0; // The previous form may have been scrolled.
  (element.querySelector("input, textarea:not([readonly]), select") ?? element.querySelector("button")).focus();
}

// Makes a form. `fields` are elements. `done` is called with the form's values, and may throw an error of the API.
// `kind` is the class of its button. `beside` are further buttons; the form's values say which submit button was pressed.
export function form(fields, button, done, { kind = "main", beside = [] } = {}) {
  const errors = errorBox();
  const send = button && h("button", { class: kind, type: "submit" }, button);
  const form = h("form", { method: "dialog" }, fields.flat(), errors, h("p", { class: "buttons" }, beside, send));
  form.addEventListener("submit", async (event) => {
    event.preventDefault();
    const pressed = event.submitter;
    if (!pressed) return; // Enter in a form without a button that sends it
    const values = Object.fromEntries(new FormData(form));
    if (pressed.name) values[pressed.name] = pressed.value;
    await whileSending(pressed, () => done(values, form));
  });
  // The browser itself refuses some values, and then an earlier error would mislead.
  form.addEventListener("invalid", () => clearErrors(form), true);
  return form;
}

// Runs `send` for a control in a form or a card, and shows its error. Meanwhile the control cannot be used again, and
// its dialog cannot be cancelled, because that would not stop the request.
export async function whileSending(control, send) {
  const container = control.closest("form, .card");
  const cancel = container.querySelector(".cancel");
  const label = cancel?.textContent;
  const setCancel = (disabled, textContent) => cancel && Object.assign(cancel, { disabled, textContent });
  const timer = setTimeout(() => cancel?.disabled && setCancel(false, "Close"), PATIENCE);
  setCancel(true, label);
  control.disabled = true;
  clearErrors(container);
  try {
    await send();
  } catch (error) {
    // The form's change is saved, so there is nothing to correct in it.
    if (error.code === "not-delivered") open("Not yet in force", [caution(errorText(error))], null);
    else if (container.isConnected && !container.closest("dialog:not([open])")) showError(container, error);
    else toast(errorText(error));
  } finally {
    clearTimeout(timer);
    setCancel(false, label);
    control.disabled = false;
    // A control that is disabled loses the focus, so a dialog that it has opened cannot give it back either.
    const refocus = () => isFocusLost() && control.focus({ preventScroll: true });
    if (dialogElement().open && !dialogElement().contains(container))
      dialogElement().addEventListener("close", refocus, { once: true });
    else refocus();
  }
}

// For a form that can stop or undo what it is sending. Returns a function that says whether the user has cancelled.
export function allowCancel(form) {
  form.querySelector(".cancel").disabled = false;
  return () => !form.isConnected || !dialogElement().open;
}

// A button in a form or a card that sends its own request. Then it calls `done` with the answer, or shows the error.
export function requestButton(label, request, done, kind = null) {
  const onclick = ({ target }) =>
    whileSending(target, async () => {
      const answer = await request();
      if (dialogElement().contains(target)) close();
      done(answer);
    });
  return h("button", { type: "button", class: kind, onclick }, label);
}

export const field = (label, input, note) =>
  h("label", { class: "field" }, h("span", {}, label), input, note ? h("small", {}, commands(note)) : null);
export const choice = (name, options, first) =>
  h(
    "select",
    { name },
    options.map(([value, label]) => h("option", { value, selected: value === first }, label)),
  );

const shownOptions = new WeakMap();

// Replaces the options of a list, and keeps the choice. `sections` are pairs of a heading and further options. Equal
// options are not replaced, because that would close an open list.
export function setOptions(select, options, sections = []) {
  const content = JSON.stringify([options, sections]);
  if (shownOptions.get(select) === content) return;
  shownOptions.set(select, content);
  const chosen = select.value;
  const elements = (pairs) => pairs.map(([value, label]) => h("option", { value }, label));
  const groups = sections.flatMap(([label, pairs]) => (pairs.length ? h("optgroup", { label }, elements(pairs)) : []));
  select.replaceChildren(...elements(options), ...groups);
  select.value = chosen;
  if (select.selectedIndex < 0) select.selectedIndex = 0;
}

export function meshField(meshes, first) {
  return field(
    "Mesh",
    choice(
      "mesh",
      meshes.map((mesh) => [mesh.id, mesh.name]),
      first,
    ),
  );
}

// Shows a secret that cannot be shown again: as text to copy, and as a QR code if there is one. `buttons` are
// shown beside the one that copies it.
export function secret(title, name, value, qr, explanation, more = [], buttons = []) {
  const text = h("textarea", {
    class: value.length < 100 ? "mono short" : "mono",
    readonly: true,
    rows: value.length < 100 ? 2 : 5,
    "aria-label": name,
    onclick: (event) => event.target.select(),
  });
  text.value = value;
  const copy = h("button", { class: "main", type: "button" }, "Copy");
  copy.addEventListener("click", async () => {
    copy.textContent = (await copyText(value)) ? "Copied" : "Not copied";
  });
  const picture =
    qr && h("img", { class: "qr", alt: `${name} as a QR code`, src: `data:image/svg+xml,${encodeURIComponent(qr)}` });
  open(title, [h("p", {}, explanation), picture, text, h("p", { class: "beside" }, copy, buttons), more], null);
}
