// What is wrong and what to do about it, above everything else.

import { byId, h } from "./words.js";

// The code of notes about members that are not alive.
const ABSENT = "not-alive";

let shown = "";

export function showAttention({ problems, notes = [] }, showAbsent) {
  const content = JSON.stringify([problems, notes]);
  // Screen readers read what is new, and the focus stays where it is.
  if (content === shown) return;
  shown = content;
  const first = notes.filter((note) => note.code === ABSENT);
  const rest = notes.filter((note) => note.code !== ABSENT);
  const show = h("button", { type: "button", onclick: showAbsent }, "Show them");
  byId("attention").replaceChildren(
    ...problems.map((problem) => row("problem", problem)),
    ...first.map((note, index) => row("problem", note, index ? null : show)),
  );
  byId("notes").replaceChildren(...rest.map((note) => row("note", note)));
}

const row = (kind, { message, hint }, button = null) =>
  h("div", { class: kind }, h("b", {}, message), hint ? h("span", {}, commands(hint)) : null, button);

// A text with its commands, which are in backticks, as code.
export const commands = (text) => text.split("`").map((part, index) => (index % 2 ? h("code", {}, part) : part));
