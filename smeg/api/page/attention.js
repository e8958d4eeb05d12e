// The problems and notes of the daemon, with their hints, at the top of the page.

import { byId, clock, commands, h } from "./words.js";

// The codes of problems and notes about members, each with the states of these members.
const ABOUT_MEMBERS = {
  "not-alive": ["daemon-down", "pruned", "quarantined"],
  "not-reached": ["unreachable"],
  unreachable: ["unreachable"],
};
// This note has its time in UTC, and a command as its hint. The page has the local time and a button instead.
const TRIAL = "rules-on-trial";

let shown = "";

export function showAttention({ problems, notes = [], meshes }, { showStates, showRules }) {
  const trials = meshes.filter((mesh) => mesh.rules_trial_until);
  const content = JSON.stringify([problems, notes, trials.map((mesh) => [mesh.id, mesh.rules_trial_until])]);
  // Replacing equal content would make screen readers repeat it, and would move the focus.
  if (content === shown) return;
  shown = content;
  const urgent = [...problems, ...notes.filter(({ code }) => ABOUT_MEMBERS[code])];
  const others = notes.filter(({ code }) => !ABOUT_MEMBERS[code] && code !== TRIAL);
  const showThem = ({ code }) => ABOUT_MEMBERS[code] && button("Show them", () => showStates(ABOUT_MEMBERS[code]));
  byId("attention").replaceChildren(
    ...trials.map((mesh) => row("note", trial(mesh), button("Keep or undo…", () => showRules(mesh)))),
    ...urgent.map((one) => row("problem", one, showThem(one))),
  );
  byId("notes").replaceChildren(...others.map((note) => row("note", note)));
}

const trial = ({ name, rules_trial_until: until }) => ({
  message: `the rules of ${name} are on trial`,
  hint: `the former ones come back at ${clock(until)}, unless an admin keeps these`,
});

const button = (text, onclick) => h("button", { type: "button", onclick }, text);

const row = (kind, { message, hint }, action = null) =>
  h("div", { class: kind }, h("b", {}, commands(message)), hint ? h("span", {}, commands(hint)) : null, action);
