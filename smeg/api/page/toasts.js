// Messages at the bottom of the window, which disappear after a few seconds.

import { byId, commands, h } from "./words.js";

const MIN_DURATION = 6000; // milliseconds
const READING_TIME = 70; // milliseconds for each character

export function toast(text) {
  const element = h("p", {}, commands(text));
  byId("toasts").append(element);
  setTimeout(() => element.remove(), Math.max(MIN_DURATION, READING_TIME * text.length));
}
