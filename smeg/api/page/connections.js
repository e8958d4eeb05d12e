// Who has connected to a machine, and who was denied: a section of its details. The log may be long, so it is read only
// on request.

import { button } from "./panel.js";
import { connectionsPath, obstacle, silence, since } from "./questions.js";
import { age, ago, count, h } from "./words.js";

const MAX_ROWS = 50;
const RESULTS = {
  allowed: "allowed",
  denied: "denied by the access rules",
  blocked: "blocked by its firewall, earlier rules or a closed LAN",
  unknown: "result unknown",
};

export function connectionParts(world, row) {
  const hint = (...parts) => h("p", { class: "hint" }, ...parts);
  const why = obstacle(world, row);
  if (why) return [hint(`Unknown: ${why}.`)];
  const path = connectionsPath(row);
  const answer = world.answers.last(path);
  const ask = (label) => {
    const onclick = ({ target }) => {
      target.textContent = "Asking…";
      world.answers.ask(path);
    };
    return button(world.answers.isPending(path) ? "Asking…" : label, onclick, "plain link");
  };
  if (!answer) return [hint(ask("Show who has connected"))];
  const asked = hint(`Asked ${since(answer.at)}. `, ask("Ask again"));
  if (answer.error) return [hint(`Unknown: ${silence(row, answer)}.`), asked];

  const { connections, covers, incomplete } = answer.value;
  const newest = connections.toSorted((one, other) => one.age - other.age).slice(0, MAX_ROWS);
  const elapsed = Date.now() / 1000 - answer.at;
  const items = newest.map((one) =>
    h(
      "li",
      { class: one.result },
      `${one.from} → ${one.to} ${one.port}`,
      h("small", {}, `${RESULTS[one.result]}, ${ago(one.age + elapsed)}`),
    ),
  );
  const limits = [
    `This covers ${age(Math.max(1, covers))}.`,
    connections.length > MAX_ROWS && `${count(connections.length - MAX_ROWS)} older ones are not shown.`,
    incomplete.length && `Some connections of ${incomplete.join(", ")} are missing.`,
  ];
  return [
    items.length ? h("ul", { class: "connections" }, items) : h("p", {}, "Nobody has connected."),
    hint(limits.filter(Boolean).join(" ")),
    asked,
  ];
}
