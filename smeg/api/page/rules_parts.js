// The parts of the tab "Rules": what is wrong with them, what they change for whom, and who enforces them.

import { requestButton } from "./dialog.js";
import { readable } from "./names.js";
import { clock, collator, commands, count, dateAndTime, h } from "./words.js";

const SHOWN = 40; // the most losses, gains or names in a list
export const WITHOUT_RULES = "All traffic between members is allowed, except from guests.";

// Says which rules are in force.
export function currentRules({ text, version, by, signed, trial_until: until }) {
  if (text === null) return h("p", {}, h("b", {}, "No rules. "), WITHOUT_RULES);
  if (until)
    return h(
      "p",
      {},
      h("b", {}, `Version ${version} is on trial`),
      `, and is rolled back at ${clock(until)} unless you keep it.`,
    );
  return h("p", {}, h("b", {}, `Version ${version}`), ` by ${by || "an admin"}, ${dateAndTime(signed)}`);
}

// Shows the rules that are in force beside the user's unapplied text.
export const difference = ({ text, version }, present, replace) => [
  h("summary", {}, "Your changes are not applied yet. ", text === null ? "Show an example" : `Show version ${version}`),
  h("pre", {}, present),
  h("button", { type: "button", onclick: replace }, "Discard my changes"),
];

// Shows who has changed the rules while the user wrote `draft`, and the lines of `inForce` that it would replace.
export function otherChange(present, inForce, draft) {
  const kept = new Set(draft.split("\n"));
  const lost = present.text === null ? [] : inForce.split("\n").filter((line) => !kept.has(line));
  const lines = lost.length ? [h("p", {}, "Your text lacks these of its lines:"), h("pre", {}, lost.join("\n"))] : [];
  return [currentRules(present), ...lines];
}

// Shows remarks about lines. `choose` shows a line in the text.
const remarks = (rows, kind, choose) =>
  h(
    "ul",
    { class: kind },
    rows.map(({ line, message }) =>
      h(
        "li",
        {},
        h("button", { type: "button", class: "plain", onclick: () => choose(line) }, `Line ${line}`),
        h("span", {}, commands(message)),
      ),
    ),
  );

export const mistakes = ({ mistakes: rows }, choose) => [
  h("b", {}, `${count(rows.length)} ${rows.length === 1 ? "error" : "errors"}`),
  remarks(rows, "mistakes", choose),
];

function changeRow({ gained, from, to, services, from_names: sources, to_names: destinations }) {
  const verb = gained ? " will gain " : " will lose ";
  const sentence = [h("b", {}, readable(from)), verb, `${services} on `, h("b", {}, readable(to))];
  const lists = [wholeList("sources", sources), wholeList("destinations", destinations)];
  return h("li", { class: gained ? "gained" : "lost" }, h("span", {}, sentence, lists));
}

const wholeList = (kind, all = []) =>
  all.length > 0 && h("details", {}, h("summary", {}, `Show all ${count(all.length)} ${kind}`), all.join(", "));

// What `rules diff` says about the real connections.
const breakage = ({ remarks: rows = [] }) =>
  rows.map(({ label, text }) => h("p", { class: label.endsWith("break") ? "wrong" : "hint" }, `${label}: ${text}`));

const changeList = (rows, kind) => [
  rows.length ? h("ul", {}, rows.slice(0, SHOWN).map(changeRow)) : null,
  rows.length > SHOWN ? h("p", {}, `Showing ${SHOWN} of ${count(rows.length)} ${kind}.`) : null,
];

// Shows what a check has found in valid rules.
export function changes(found, choose) {
  const { changes: rows, blocks_everything: isEmpty, moved, warnings, unable } = found;
  const losses = rows.filter((row) => !row.gained);
  const gains = rows.filter((row) => row.gained);
  return [
    isEmpty ? h("p", { class: "wrong" }, "These rules allow nothing. No member will reach another.") : null,
    ...moved.map((name) =>
      h("p", { class: "wrong" }, `${name} now refers to a different machine than in the current rules.`),
    ),
    h("b", {}, "What would change"),
    rows.length ? null : h("p", {}, "The rules are valid. Nobody gains or loses access."),
    ...changeList(losses, "losses"),
    ...changeList(gains, "gains"),
    ...breakage(found),
    warnings.length ? remarks(warnings, "warnings", choose) : null,
    unable.length ? h("div", {}, "These machines cannot enforce the rules: ", names(unable)) : null,
  ].filter(Boolean);
}

// Whether a change needs a confirmation, even if the user has seen its preview.
export function isRisky({ changes: rows, moved, lockout }) {
  const losesAccess = rows.some((row) => !row.gained);
  return losesAccess || moved.length > 0 || Boolean(lockout);
}

export const hasFindings = ({ changes: rows, unable, warnings }) => rows.length + unable.length + warnings.length > 0;

// Says why a mesh's first rule comes with others.
export function firstRuleNote() {
  const text =
    "The line `from: non-guests` keeps the access that all machines have without rules. Delete it to limit them.";
  return h("p", { class: "hint" }, commands(text));
}

// Warns that the rules would block this browser. `allow` adds a rule that prevents it.
export const lockoutWarning = (client, server, port, allow) =>
  h(
    "div",
    { class: "lockout", role: "alert" },
    h("b", {}, "You would lose access to this web UI"),
    h("p", {}, `These rules do not allow ${client} to reach TCP port ${port} on ${server}.`),
    allow,
  );

// Says how the user gets back in, after applying rules that block this browser.
export const lockedOut = (server, trialSeconds) =>
  h(
    "div",
    { class: "lockout", role: "alert" },
    h("b", {}, "The rules that you sent block this browser"),
    h(
      "p",
      {},
      commands(
        trialSeconds
          ? `They are rolled back after ${trialSeconds} s, and the web UI then reconnects. ` +
              `To keep them, run \`sudo smeg-cli rules confirm\` on ${server}.`
          : `To get access again, run \`sudo smeg-cli rules edit\` on ${server}.`,
      ),
    ),
  );

const STATES = [
  ["enforced", "online", "enforcing"],
  ["not yet", "daemon-down", "pending"],
  ["off", "offline", "offline"],
  ["cannot", "unreachable", "unable to enforce"],
];

// `rebind` gives a name in the rules to whoever has it now.
export function enforcing({ text, members, unproven = [], stale = [], lost_by: lost }, rebind) {
  if (text === null) return [];
  const found = STATES.map(([state, colour, words]) => [members.filter((row) => row.state === state), colour, words]);
  const parts = found.filter(([rows]) => rows.length);
  const bar = parts.map(([rows, colour]) => {
    const part = h("span", { class: colour });
    part.style.flexGrow = rows.length / members.length;
    return part;
  });
  const notes = [
    lost.length ? `${lost.join(", ")} changed the rules concurrently. That version is not in force.` : "",
    ...unproven,
    ...stale.map((one) => one.message),
  ];
  return [
    h("div", { class: "bar", "aria-hidden": "true" }, bar),
    h(
      "dl",
      {},
      parts.flatMap(([rows, colour, words]) => [
        h("dt", { class: `state ${colour}` }, `${count(rows.length)} ${words}`),
        h("dd", {}, names(rows)),
      ]),
    ),
    ...notes.filter(Boolean).map((note) => h("p", { class: "hint" }, note)),
    ...stale
      .filter((one) => one.can_rebind)
      .map(({ subject }) => requestButton(`Rebind ${subject}…`, () => rebind(subject), () => {}, "for-admins")),
  ];
}

function shortList(all) {
  const shown = [...all].sort(collator.compare).slice(0, SHOWN);
  const more = all.length - SHOWN;
  return `${shown.join(", ")}${more > 0 ? ` and ${count(more)} others` : ""}`;
}

// The names of members, grouped by their problem.
function names(rows) {
  const groups = new Map();
  for (const { name, problem } of rows) {
    if (!groups.has(problem)) groups.set(problem, []);
    groups.get(problem).push(name);
  }
  return [...groups].map(([problem, all]) =>
    h("div", {}, shortList(all), problem ? h("small", {}, ` ${problem}`) : null),
  );
}
