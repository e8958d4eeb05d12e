// A list of events or signed changes, each as a sentence with its time.

import { eventSentence } from "./sentences.js";
import { commands, dateAndTime, h, moment } from "./words.js";

// `sentence` is from sentences.js. `onclick` makes its subject a button. `time` is 0 if it is unknown.
export function entry(time, { parts, detail, tone = "" }, onclick = null) {
  const named = ({ name, isSubject }) =>
    isSubject && onclick ? h("button", { class: "plain", type: "button", onclick }, name) : h("b", {}, name);
  return h(
    "li",
    { class: tone },
    h(
      "p",
      {},
      parts.map((part) => (part.name ? named(part) : part)),
    ),
    h("time", { title: time ? dateAndTime(time) : null }, time ? moment(time) : ""),
    detail ? h("small", {}, commands(detail)) : null,
  );
}

// `choose` shows a machine. Without it, names are no buttons.
export const eventEntries = (world, events, choose = null) =>
  events.map((event) =>
    entry(
      event.time,
      eventSentence({ ...event, name: event.name || world.nodes.get(event.node)?.name }),
      choose && world.nodes.has(event.node) ? () => choose(event.node) : null,
    ),
  );
