// The problems of each machine, as it reports them: in its details, and as a summary above the table.

import { button } from "./panel.js";
import { MAX_ASKED_UNBIDDEN, obstacle, reportPath, silence, since } from "./questions.js";
import { byId, commands, count, h } from "./words.js";

const MAX_AGE = 300; // seconds after which a member of a small mesh is asked again
const MAX_AGE_CHOSEN = 30; // the same for the member whose details are shown

const otherRows = (world) => world.members.flatMap((node) => [...node.rows.values()]).filter((row) => !row.self);

// Asks the members of small meshes, and gives each row its `problems`. A report does not outlast its member's absence.
export function followHealth(world) {
  const isUnbidden = world.members.length <= MAX_ASKED_UNBIDDEN && !document.hidden;
  for (const row of otherRows(world)) {
    if (obstacle(world, row)) world.answers.forget(reportPath(row));
    else if (isUnbidden) world.answers.recent(reportPath(row), MAX_AGE, { inBackground: true });
    row.problems = world.answers.last(reportPath(row))?.value?.problems;
  }
}

// The line above the table. It counts a member of two meshes twice, as the table does.
export function showHealth(world, mesh) {
  const rows = otherRows(world).filter((row) => !mesh || row.mesh === mesh);
  const paths = rows.filter((row) => !obstacle(world, row)).map((row) => reportPath(row));
  const reports = paths.map((path) => world.answers.last(path)).filter((answer) => answer?.value?.problems);
  const troubled = reports.filter(({ value }) => !value.healthy).length;
  const tally = [
    [reports.length - troubled, "healthy"],
    [troubled, "with problems"],
    [rows.length - reports.length, "unknown"],
  ];
  const words = tally.filter(([number]) => number).map(([number, what]) => `${count(number)} ${what}`);
  const when = reports.length ? `, asked ${since(Math.min(...reports.map(({ at }) => at)))}` : "";
  const [summary, ask] = byId("health").children;
  const isAsking = paths.some((path) => world.answers.isPending(path));
  byId("health").hidden = !paths.length;
  summary.textContent = `Other members: ${words.join(", ")}${when}.`;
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
