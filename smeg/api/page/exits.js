// Chooses the exit node of this machine, and adds and revokes exit nodes.

import { close, form, open, requestButton } from "./dialog.js";
import { exitOptions, useExit } from "./exit_options.js";
import { table } from "./lookups.js";
import { allowAndShowCommand, machineField } from "./other_machine.js";
import { card, empty, hint, liveList } from "./panel.js";
import { exitPermissions, furtherPermissions, revokeButtonFor } from "./permissions.js";
import { exitUsersInWords, ownExitLosses } from "./users.js";
import { clock, h, stateWord } from "./words.js";

const ABOUT =
  "An exit node routes a machine's internet traffic. While it is unreachable, a kill switch blocks that traffic.";

export function exitCards(context) {
  const options = exitOptions(context);
  const list = liveList((data) => exitList(context, options, ...data));
  const offer = offerForm(context);
  return {
    parts: [card("Exit nodes", hint(ABOUT), list.element), card("Add an exit node", offer.element)],
    async refresh() {
      offer.refresh();
      const present = await context.client.get("/exits");
      const users = present.exits.map((exit) => usersOf(context.world, exit));
      const ownExits = context.world.ownRows.filter((row) => row.exit);
      const ownUsers = ownExits.map((row) => exitUsersInWords(context.world, row));
      options.show(present);
      list.show([present, context.world.ownName, users, ownUsers, exitPermissions(context.world)]);
    },
  };
}

function usersOf(world, exit) {
  const mesh = world.meshes.find(({ name }) => name === exit.mesh);
  const row = world.nodes.get(exit.node)?.rows.get(mesh?.id);
  return row ? exitUsersInWords(world, row) : "unknown";
}

function outcome(own, name, { problem, notes }) {
  if (problem) return `${own} is set to use ${name}, but ${problem.message}`;
  return [`The internet traffic of ${own} goes through ${name}`, ...notes.map((note) => note.message)].join(", but ");
}

function exitList(context, options, present, own, users, ownUsers, permissions) {
  const { client, changed } = context;
  const { uses, offers, paused_until: pausedUntil, exits, withheld, exceptions } = present;
  const isSet = Boolean(uses || pausedUntil);
  const stop = (label, path, message) =>
    requestButton(
      label,
      () => client.request("DELETE", path),
      () => changed(message),
    );
  const useButton = ({ node, name, used }) =>
    requestButton(
      used ? "Use only this one" : `Use on ${own}`,
      () => useExit(client, { node, ...options.values() }),
      (result) => changed(outcome(own, name, result)),
    );
  const use = (exit) => {
    if (exit.denied) return hint(`Not allowed for ${own}`);
    const isOnlyChoice = uses && present.uses_exits.join() === exit.node;
    return isOnlyChoice ? null : useButton(exit);
  };
  const status = (row) => (row.impairment ? "last resort" : stateWord(row.state)) + (row.used ? ", in use" : "");
  const revoke = (exit) => revokeButtonFor(context, exit, permissions);
  const rows = exits.map((row, at) => ({ ...row, state: status(row), IPv4: row.ipv4, users: users[at] }));
  const hasOthers = exits.some((row) => row.state !== "self");
  const buttons = [
    isSet && stop("Stop using it", "/exits/used", `${own} no longer uses an exit node`),
    isSet && stop("Pause for 5 minutes", "/exits/used?for=5m", `${own} bypasses the exit node for 5 minutes`),
    offers && stopOfferingButton(context, own),
  ].filter(Boolean);
  return [
    rows.length
      ? table(rows, [["name", "Machine"], "mesh", ["state", "Status"], "IPv4", ["users", "Used by"]], (row) =>
          row.state === stateWord("self") ? null : h("div", { class: "beside" }, use(row), revoke(row)),
        )
      : empty(offers ? `${own} is set up as an exit node. No other member is one.` : "No exit nodes yet."),
    ownUsers.map((words) => h("p", {}, `Users of ${own}: ${words}.`)),
    exits.flatMap((row) => (row.impairment ? h("p", {}, `${row.name} is only a last resort: ${row.impairment}`) : [])),
    withheld.length && [h("p", {}, "Currently not advertised:"), table(withheld, ["name", "mesh", "reason"], revoke)],
    furtherPermissions(context, [...exits, ...withheld], permissions),
    hasOthers && options.fields,
    rows.length && hint(`The choice applies only to ${own}. On another machine, run \`sudo smeg-cli exit use NAME\`.`),
    exceptions.length &&
      hint(`These bypass the exit node until you stop using it: ${exceptions.join(", ")}.`),
    pausedUntil && hint(`The exit node is paused until ${clock(pausedUntil)}.`),
    buttons.length && h("p", { class: "beside" }, buttons),
  ];
}

function stopOfferingButton({ client, world, changed }, own) {
  const send = async () => {
    await client.request("DELETE", "/exits/own");
    close();
    changed(`${own} is no longer an exit node`);
  };
  const ask = (losses) => {
    const fields = [h("p", {}, losses.join(" ") || `${own} is not advertised as an exit node now.`)];
    open(`Stop offering ${own} as an exit node?`, fields, "Stop offering", send, true);
  };
  return requestButton(`Stop offering ${own}…`, () => ownExitLosses(client, world), ask, "danger");
}

function offerForm({ client, world, changed }) {
  const machine = machineField(world, "Machine", (other) => {
    element.querySelector("[type=submit]").textContent = other
      ? "Allow, and show the command"
      : `Make ${world.ownName} an exit node`;
  });
  const element = form([machine.element], "Add", async () => {
    const other = machine.other();
    if (other) return allowAndShowCommand(client, other, { exit: true }, "be an exit node", ["exit", "offer"]);
    const answer = await client.request("PUT", "/exits/own");
    changed(`${world.ownName} ${answer.changed ? "is now" : "was already"} an exit node`);
  });
  return { element, refresh: machine.refresh };
}
