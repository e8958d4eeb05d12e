// Messages at the bottom of the window, which disappear after a few seconds.

import { byId, commands, h } from "./words.js";

const DURATION = 6000; // milliseconds

export function toast(text) {
  const element = h("p", {}, commands(text));
  byId("toasts").append(element);
  setTimeout(() => element.remove(), DURATION);
}
