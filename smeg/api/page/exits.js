// Chooses the member that carries the internet traffic of this machine, and makes members exits.

import { form, requestButton } from "./dialog.js";
import { table } from "./lookups.js";
import { allowAndShowCommand, machineField } from "./other_machine.js";
import { card, hint, liveList } from "./panel.js";
import { clock, h, stateWord } from "./words.js";

export function exitCards(context) {
  const list = liveList(([present, own]) => exitList(context, present, own));
  const offer = offerForm(context);
  return {
    parts: [card("Exits", list.element), card("Add an exit", offer.element)],
    async refresh() {
      offer.refresh();
      list.show([await context.client.get("/exits"), context.world.ownName]);
    },
  };
}

function outcome(own, name, { problem, notes }) {
  if (problem) return `${own} is set to use ${name}, but ${problem.message}`;
  return [`The internet traffic of ${own} goes through ${name}`, ...notes.map((note) => note.message)].join(", but ");
}

function exitList({ client, changed }, present, own) {
  const { uses, offers, paused_until: pausedUntil, exits, withheld = [] } = present;
  const isSet = Boolean(uses || pausedUntil);
  const stop = (label, path, message) =>
    requestButton(
      label,
      () => client.request("DELETE", path),
      () => changed(message),
    );
  const direct = h("input", { type: "checkbox", checked: isSet && present.or_direct });
  const localNames = h("input", { type: "checkbox", checked: isSet && present.local_names });
  const use = ({ node, name }) =>
    requestButton(
      `Use on ${own}`,
      () => client.request("PUT", "/exits/used", { node, or_direct: direct.checked, local_names: localNames.checked }),
      (result) => changed(outcome(own, name, result)),
    );
  const rows = exits.map((row) => ({ ...row, state: stateWord(row.state), IPv4: row.ipv4 }));
  const hasOthers = exits.some((row) => row.state !== "self");
  const buttons = [
    isSet && stop("Use no exit", "/exits/used", `Internet traffic leaves ${own} directly`),
    isSet && stop("Pause for 5 minutes", "/exits/used?for=5m", `Traffic leaves ${own} directly for 5 minutes`),
    offers && stop(`Stop offering ${own}`, "/exits/own", `${own} is no longer an exit`),
  ].filter(Boolean);
  return [
    h(
      "p",
      {},
      "An exit carries a machine's traffic to the internet. While it is unreachable, that traffic is blocked.",
    ),
    rows.length
      ? table(rows, ["name", "mesh", "state", "IPv4", "used"], (row) =>
          row.state === stateWord("self") ? null : use(row),
        )
      : hint("No member is an exit."),
    withheld.length ? [h("p", {}, "Not offered at the moment:"), table(withheld, ["name", "mesh", "reason"])] : null,
    hasOthers && [
      h("label", { class: "check" }, direct, "Let the traffic leave directly while there is no exit"),
      h("label", { class: "check" }, localNames, "Let queries to the local network's DNS server leave directly"),
    ],
    rows.length && hint(`The choice applies only to ${own}. On another machine, type \`sudo smeg-cli exit use NAME\`.`),
    pausedUntil && hint(`The exit is paused until ${clock(pausedUntil)}.`),
    buttons.length && h("p", { class: "beside" }, buttons),
  ];
}

function offerForm({ client, world, changed }) {
  const machine = machineField(world, "Machine that becomes an exit", (other) => {
    element.querySelector("[type=submit]").textContent = other
      ? "Allow, and show the command"
      : `Make ${world.ownName} an exit`;
  });
  const element = form([machine.element], "Make it an exit", async () => {
    const other = machine.other();
    if (other) return allowAndShowCommand(client, other, { exit: true }, "be an exit", ["exit", "offer"]);
    await client.request("PUT", "/exits/own");
    changed(`${world.ownName} is an exit for the other members`);
  });
  return { element, refresh: machine.refresh };
}
