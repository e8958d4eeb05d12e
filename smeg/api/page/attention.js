// The problems and notes of the daemon, with their hints, at the top of the page.

import { byId, commands, h } from "./words.js";

// The code of notes about members that are not alive.
const ABSENT = "not-alive";

let shown = "";

export function showAttention({ problems, notes = [] }, showAbsent) {
  const content = JSON.stringify([problems, notes]);
  // Replacing equal content would make screen readers repeat it, and would move the focus.
  if (content === shown) return;
  shown = content;
  const absent = notes.filter((note) => note.code === ABSENT);
  const others = notes.filter((note) => note.code !== ABSENT);
  const show = h("button", { type: "button", onclick: showAbsent }, "Show them");
  byId("attention").replaceChildren(
    ...problems.map((problem) => row("problem", problem)),
    ...absent.map((note, index) => row("problem", note, index ? null : show)),
  );
  byId("notes").replaceChildren(...others.map((note) => row("note", note)));
}

const row = (kind, { message, hint }, button = null) =>
  h("div", { class: kind }, h("b", {}, message), hint ? h("span", {}, commands(hint)) : null, button);
