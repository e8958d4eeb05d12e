// The problems of each machine, as it reports them: in its details, and as a summary above the table.

import { button } from "./panel.js";
import { MAX_ASKED_UNBIDDEN, obstacle, reportPath, silence, since } from "./questions.js";
import { byId, commands, count, h } from "./words.js";

const AGE_PER_MEMBER = 3; // seconds; the members of a larger mesh are asked less often
const MAX_AGE = 60; // seconds
const MAX_ASKED_SINGLY = 8; // Single requests cost more, but a silent member does not delay the others.
const MAX_AGE_CHOSEN = 10; // seconds after which the member whose details are shown is asked again
const FIRST_STATES = ["healthy", "not healthy", "offline"];

const memberRows = (world) => world.members.flatMap((node) => [...node.rows.values()]);

// Asks the members of small meshes, and gives each row its `problems`. A report does not outlast its member's absence.
export function followHealth(world) {
  const isUnbidden = world.members.length <= MAX_ASKED_UNBIDDEN && !document.hidden;
  const maxAge = Math.min(MAX_AGE, AGE_PER_MEMBER * world.members.length);
  const together = isUnbidden ? world.meshes.filter(({ id }) => askTogether(world, id, maxAge)) : [];
  for (const row of memberRows(world)) {
    if (row.self || obstacle(world, row)) world.answers.forget(reportPath(row));
    else if (isUnbidden && !together.some(({ id }) => id === row.mesh))
      world.answers.recent(reportPath(row), maxAge, { inBackground: true });
    row.problems = row.self ? world.status.problems : world.answers.last(reportPath(row))?.value?.problems;
    if (row.problems?.length) world.nodes.get(row.node).marks.add("unhealthy");
  }
}

// If many reports of a mesh are due, asks for them in one request, and returns true.
function askTogether(world, mesh, maxAge) {
  const rows = world.members.flatMap((node) => node.rows.get(mesh) ?? []);
  const due = rows.filter((row) => !row.self && !obstacle(world, row) && world.answers.isDue(reportPath(row), maxAge));
  if (due.length <= MAX_ASKED_SINGLY) return false;
  const pick = (row) => (all) => all.members.find(({ node }) => node === row.node) ?? { answer: "offline" };
  world.answers.askTogether(`/meshes/${mesh}/reports`, new Map(due.map((row) => [reportPath(row), pick(row)])));
  return true;
}

// The column STATE of `status --all`, or "unknown" for a member that has not been asked.
function stateOf(world, row) {
  if (row.problems) return row.problems.length ? "not healthy" : "healthy";
  if (row.state !== "alive" || row.status === "daemon-down") return "offline";
  return world.answers.last(reportPath(row))?.value?.answer ?? "unknown";
}

// The line above the table, which counts as `status --all` does. A member of two meshes counts twice, as in the table.
export function showHealth(world, mesh) {
  const rows = memberRows(world).filter((row) => !mesh || row.mesh === mesh);
  const paths = rows.filter((row) => !row.self && !obstacle(world, row)).map(reportPath);
  const reports = paths.map((path) => world.answers.last(path)).filter((answer) => answer?.value?.problems);
  const states = rows.map((row) => stateOf(world, row));
  const numberOf = (state) => states.filter((one) => one === state).length;
  const tally = [...new Set([...FIRST_STATES, ...states])].map((state) => [numberOf(state), state]);
  const words = tally.filter(([number]) => number).map(([number, what]) => `${count(number)} ${what}`);
  const when = reports.length ? `, asked ${since(Math.min(...reports.map(({ at }) => at)))}` : "";
  const [summary, ask] = byId("health").children;
  const isAsking = paths.some((path) => world.answers.isPending(path));
  byId("health").hidden = !paths.length;
  summary.textContent = `Members: ${words.join(", ")}${when}.`;
  ask.textContent = isAsking ? "Asking…" : "Ask all";
  ask.onclick = () => {
    for (const path of paths) world.answers.ask(path, { inBackground: true });
    showHealth(world, mesh);
  };
}

// The section of the details. The serving machine's own problems are the banners.
export function healthParts(world, row) {
  if (row.self) return [];
  const unknown = (why) => h("p", { class: "hint" }, `Unknown: ${why}.`);
  const why = obstacle(world, row);
  if (why) return [unknown(why)];
  const answer = world.answers.recent(reportPath(row), MAX_AGE_CHOSEN);
  if (!answer) return [h("p", { class: "hint" }, "Asking…")];
  const again = button("Ask again", () => world.answers.ask(reportPath(row)), "plain link");
  const asked = h("p", { class: "hint" }, `Asked ${since(answer.at)}. `, again);
  if (silence(row, answer)) return [unknown(silence(row, answer)), asked];
  const { problems, notes, exit } = answer.value;
  return [
    problems.map(({ message }) => h("p", { class: "trouble" }, commands(message))),
    problems.length ? [] : h("p", {}, "It reports no problems."),
    notes.map(({ message }) => h("p", {}, "Note: ", commands(message))),
    exit.used.length ? h("p", {}, `It uses the exit node ${exit.used.join(", ")}.`) : [],
    asked,
  ].flat();
}
