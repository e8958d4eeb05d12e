// The problems and notes of the daemon, with their hints, as banners. Notes that are no outage are folded into
// one line.

import { advice } from "./form_errors.js";
import { button } from "./panel.js";
import { byId, clock, commands, h, plural } from "./words.js";

// The codes of problems and notes about members, each with the statuses of these members.
const ABOUT_MEMBERS = {
  "not-alive": ["daemon-down", "offline", "quarantined"],
  "not-reached": ["unreachable"],
  unreachable: ["unreachable"],
};
// These leave the serving machine healthy, so they are notes. But something in the mesh has failed.
export const OUTAGES = [
  "alone",
  "containers-no-resolver",
  "exit-avoided",
  "member-without-tunnels",
  "no-provider",
  "not-alive",
  "not-reached",
  "offer-withheld",
  "office-dns-silent",
  "provider-unavailable",
  "public-dns-unusable",
  "subnet-hosts-silent",
  "subnet-router-impaired",
  "upstream-unusable",
];
// This note has its time in UTC, and a command as its hint. The banner has the local time and a button instead.
const TRIAL = "rules-on-trial";

let shown = "";

export function showAttention({ problems, notes, meshes }, { showStates, showRules }) {
  const trials = meshes.filter((mesh) => mesh.rules_trial_until);
  const content = JSON.stringify([problems, notes, trials.map((mesh) => [mesh.id, mesh.rules_trial_until])]);
  // Replacing equal content would make screen readers repeat it, and would move the focus.
  if (content === shown) return;
  shown = content;
  const showThem = ({ code }) => ABOUT_MEMBERS[code] && button("Show them", () => showStates(ABOUT_MEMBERS[code]));
  const outages = notes.filter(({ code }) => OUTAGES.includes(code));
  byId("attention").replaceChildren(
    ...trials.map((mesh) =>
      row(
        "trial",
        trial(mesh),
        button("Keep or roll back…", () => showRules(mesh)),
      ),
    ),
    ...problems.map((problem) => row("problem", problem, showThem(problem))),
    ...outages.map((outage) => row("outage", outage, showThem(outage))),
  );
  const others = notes.filter(({ code }) => code !== TRIAL && !OUTAGES.includes(code));
  const gist = h("span", {}, commands(others.map((note) => note.message).join(" · ")));
  byId("notes").hidden = !others.length;
  byId("notes")
    .querySelector("summary")
    .replaceChildren(h("b", {}, plural(others.length, "note")), " ", gist);
  byId("notes").lastElementChild.replaceChildren(...others.map((note) => row("note", note)));
}

const trial = ({ name, rules_trial_until: until }) => ({
  message: `The access rules of ${name} are on trial`,
  hint: `They are rolled back at ${clock(until)}, unless an admin keeps them.`,
});

const row = (kind, problem, control = null) =>
  h("div", { class: kind }, h("b", {}, commands(problem.message)), advice(problem), control);
