// The tab "People": who owns which machines, and the dialogs that extend or remove all access of a person.

import {
  WEEK,
  cancellations,
  cautions,
  durationField,
  evictionWarnings,
  expiryWords,
  finish,
  hasDeparted,
  heldBy,
  isGuest,
  leaseNote,
  now,
} from "./access.js";
import { addDevice } from "./devices.js";
import { choice, close, field, open } from "./dialog.js";
import { changeReach, guestFields } from "./guests.js";
import { invite } from "./invitations.js";
import { table } from "./lookups.js";
import { readable } from "./names.js";
import { button, card, empty, hint, liveList } from "./panel.js";
import { dot } from "./signs.js";
import { count, dateAndTime, h, plural, statusWords } from "./words.js";

const SHOWN = 200;
const SHOWN_ACCESS = 3;
const PLACES = { all: "all machines and subnets", internet: "the internet" };
const COLUMNS = ["name", "machines", "devices", "invitations", "tags", "may_reach", "next_expiry", "signs_in"];
const FIXED_INVITATION =
  "An open invitation keeps its expiry. Extend the access once the machine has joined, or send a longer invitation.";
const NOBODY =
  "Nobody is listed yet. Give machines and phones an owner, and you can write rules for that person, " +
  "and extend or remove all of their access at once.";

export function showPeople({ client, world, mesh, changed, refresh, choose }) {
  const addPhone = (person, access, guest) =>
    addDevice(client, world, mesh.id, refresh, person, access, guest, (kept) => inviteMachine(person, kept, guest));
  const inviteMachine = (person, access, guest) =>
    invite(client, [mesh], mesh.id, (_, kept) => addPhone(person, kept, guest), person, refresh, guest, access);
  const actions = ({ person }) =>
    h(
      "div",
      { class: "beside" },
      heldBy(person).some((one) => one.ends)
        ? button("Extend…", () => extend(client, mesh, person, changed, () => inviteMachine(person)))
        : null,
      canHaveReach(person) ? button("Reach…", () => changeReach(client, world, mesh, person, changed)) : null,
      button("Invite…", () => inviteMachine(person)),
      button("Add a phone…", () => addPhone(person)),
      button("Remove…", () => remove(client, world, mesh, person, changed), "danger"),
    );
  const search = h("input", { type: "search", placeholder: "Search people", "aria-label": "Search people" });
  const onboard = button("Add a person…", () => addPhone(null, null, guestFields(client, world, mesh)), "main");
  const showMachines = (row) => personDialog(world, mesh, row, choose);
  const list = liveList(([rows, total, isAdmin]) => [
    rows.length
      ? peopleTable(rows, isAdmin ? actions : null, showMachines)
      : empty(total ? "Nobody matches." : NOBODY),
    rows.length > SHOWN && hint(`These are ${SHOWN} of ${count(rows.length)} people. Search for the others.`),
  ]);
  let rows = [];
  const show = () => {
    const text = search.value.trim().toLowerCase();
    const matches = (row) => [row.name, row.machines, row.devices, row.tags].join("\n").toLowerCase().includes(text);
    const isAdmin = world.isAdminOf(mesh.id);
    search.hidden = !rows.length;
    onboard.hidden = !isAdmin;
    list.show([rows.filter(matches), rows.length, isAdmin]);
  };
  search.addEventListener("input", show);
  return {
    parts: [card("People", h("p", { class: "beside" }, search, onboard), list.element)],
    async refresh() {
      const get = (what) => client.get(`/meshes/${mesh.id}/${what}`);
      const unknown = (error) => ({ access: null, error });
      const [{ owners }, reached] = await Promise.all([get("owners"), get("owner-access").catch(unknown)]);
      rows = owners.map((person) => personRow(world, mesh, person, accessLines(person, reached)));
      show();
    },
  };
}

const filledColumns = (rows) => COLUMNS.filter((name) => rows.some((row) => row[name].length ?? row[name]));
const withState = ({ name, state = "present" }) => readable(state === "present" ? name : `${name} (${state})`);
const temporaryMachines = (person) => person.machines.filter((one) => one.ends && !hasDeparted(one));
const canHaveReach = (person) => person.reach.length > 0 || heldBy(person).some(isGuest);
const adminRoles = ({ admin_roles: roles = [] }) => roles.map((one) => readable(one.name));
const pathOf = (mesh, person, operation) => `/meshes/${mesh.id}/owners/${person.id}/${operation}`;
const items = (lines) => lines.map((line) => h("li", {}, line));

// What the daemon says that a person's machines and invitations may reach.
function accessLines(person, { access, error }) {
  if (!access) return [`unknown: ${error.message}`];
  const line = ({ from, to, services }) =>
    readable(`${services} on ${PLACES[to] ?? to}${from && `, only from ${from}`}`);
  const lines = access.filter((row) => row.owner_id === person.id).map(line);
  const gone = person.gone_reach.map((text) => `${readable(text)} (gone)`);
  return [...(lines.length ? lines : ["nothing"]), ...gone];
}

// A tag that only some of her machines have is followed by their names.
function tagWords(person, tag) {
  const machines = person.machines.filter((one) => !hasDeparted(one));
  const tagged = machines.filter((one) => one.tags.includes(tag));
  return readable(tagged.length < machines.length ? `${tag} (${tagged.map((one) => one.name).join(", ")})` : tag);
}

function invitationWords({ tokens, tags }) {
  const forGuests = tags.includes("guest") ? 0 : tokens.filter(isGuest).length;
  return tokens.length ? `${tokens.length} open${forGuests ? `, ${forGuests} as a guest` : ""}` : "";
}

const firstFew = (lines) =>
  lines.length > SHOWN_ACCESS ? [...lines.slice(0, SHOWN_ACCESS), `and ${lines.length - SHOWN_ACCESS} more`] : lines;

const deviceWords = (world, mesh, device) =>
  withState(device) + (nodeOf(world, mesh, device)?.rows.get(mesh.id).outdated?.length ? " (needs a new file)" : "");

const personRow = (world, mesh, person, access) => ({
  person,
  access,
  name: readable(person.title),
  machines: [
    ...person.machines.filter((one) => !one.device).map(withState),
    ...adminRoles(person).map((name) => `${name} (admin role)`),
  ],
  devices: person.machines.filter((one) => one.device).map((one) => deviceWords(world, mesh, one)),
  invitations: invitationWords(person),
  tags: person.tags.map((tag) => tagWords(person, tag)),
  may_reach: firstFew(access).join("; "),
  next_expiry: person.next_expiry ? dateAndTime(person.next_expiry) : temporaryMachines(person).length ? "expired" : "",
  signs_in: person.signs_in,
});

// A click on a row opens it. The name is a button, so that the keyboard can do the same.
function peopleTable(rows, actions, onopen) {
  const shown = rows.slice(0, SHOWN).map((row) => ({ ...row, name: button(row.name, null, "plain") }));
  const element = table(shown, filledColumns(rows), actions);
  for (const row of shown) {
    const line = row.name.closest("tr");
    line.className = "opens";
    line.addEventListener("click", ({ target }) => target.closest(".action button") || onopen(row));
  }
  return element;
}

function personDialog(world, mesh, { person, access }, choose) {
  const showDetails = (node) => {
    close();
    choose(node.id);
  };
  const machineRow = (machine) => {
    const name = readable(machine.name);
    const access = hasDeparted(machine) ? "" : expiryWords(machine.ends);
    const node = nodeOf(world, mesh, machine);
    if (!node) return { name, status: machine.state, access };
    const row = node.rows.get(mesh.id);
    const status = h("span", {}, dot(row.status), " ", statusWords(row));
    return { name: button(name, () => showDetails(node), "plain link"), status, access };
  };
  const rows = [
    ...person.machines.map(machineRow),
    ...person.tokens.map((token) => ({ name: "Invitation", status: "open", access: expiryWords(token.ends) })),
  ];
  const content = rows.length ? table(rows, ["name", "status", "access"]) : empty("No machines.");
  const reach = [h("h3", {}, "May reach"), h("ul", { class: "names" }, items(access))];
  open(readable(person.title), [content, reach], null);
}

// The id of a member is its key, and that of a device is its address.
function nodeOf(world, mesh, machine) {
  const idIn = (row) => (machine.device ? row?.address : row?.node);
  return [...world.nodes.values()].find((node) => idIn(node.rows.get(mesh.id)) === machine.id);
}

function extend(client, mesh, person, changed, inviteAgain) {
  const name = readable(person.title);
  const title = `Extend the access of ${name}`;
  if (person.signs_in) return open(title, [h("p", {}, leaseNote(name))], null);
  if (!temporaryMachines(person).length) return open(title, [h("p", {}, FIXED_INVITATION)], "Invite again…", inviteAgain);
  const duration = durationField("Time", [], WEEK);
  const start = choice(null, [
    ["expiry", "from each machine's expiry"],
    ["now", "from now"],
  ]);
  const startField = field("Counted", start);
  const isDate = () => duration.select.value === "date";
  const isFromExpiry = () => !isDate() && start.value === "expiry";
  const outcomeOf = ({ ends }) => {
    const from = isFromExpiry() ? Math.max(ends, now()) : now();
    const newEnds = from + (duration.seconds() ?? -Infinity);
    return ends && ends < newEnds ? ` → ${dateAndTime(newEnds)}` : ", unchanged";
  };
  const preview = h("ul", { class: "names" });
  const showPreview = () => {
    startField.hidden = isDate();
    const present = person.machines.filter((one) => !hasDeparted(one));
    const lines = present.map((one) => `${readable(one.name)} ${expiryWords(one.ends)}${outcomeOf(one)}`);
    lines.push(...person.tokens.map((one) => `The access from an open invitation ${expiryWords(one.ends)}, unchanged`));
    preview.replaceChildren(...items(lines));
  };
  const fields = [...duration.fields, startField];
  for (const element of fields) element.addEventListener("change", showPreview);
  showPreview();
  open(title, [fields, preview], "Extend", async () => {
    const body = { lasts: duration.seconds(), from_expiry: isFromExpiry() };
    const done = await client.request("POST", pathOf(mesh, person, "extensions"), body);
    const outcome = done.changed
      ? `Extended ${plural(done.extended.length, "machine")} of ${name}`
      : `No machine of ${name} was extended`;
    finish(changed, outcome, [...done.failures, ...done.warnings]);
  });
}

async function remove(client, world, mesh, person, changed) {
  const name = readable(person.title);
  if (person.machines.some((one) => one.id === world.self?.id)) {
    const reason = `${world.ownName} belongs to ${name}, and cannot evict itself. Change its owner, or use another admin.`;
    return open(`Remove ${name}?`, [h("p", {}, reason)], null);
  }
  const losses = world.meshes
    .filter((other) => other.id !== mesh.id && hasMachineIn(world, other, person))
    .map((other) => ({ message: `this person keeps access to ${other.name}`, hint: "remove them there, too" }));
  const kindOf = (one) =>
    one.device ? "device" : world.nodes.get(one.id)?.rows.get(mesh.id)?.admin ? "admin" : "machine";
  for (const machine of person.machines.filter((one) => !one.device)) {
    const unknown = (error) => ({ losses: [{ message: `${machine.name} was not checked: ${error.message}` }] });
    losses.push(...(await client.get(`/meshes/${mesh.id}/losses?node=${machine.id}`).catch(unknown)).losses);
  }
  const unread = (error) => ({ warnings: [{ message: `the access rules were not checked: ${error.message}` }] });
  losses.push(...(await client.get(pathOf(mesh, person, "rules")).catch(unread)).warnings);
  if (person.signs_in)
    losses.push({ message: "this person can sign in again", hint: "first disable the account at the provider" });
  const lines = [
    ...person.machines.map((one) => `Evict the ${kindOf(one)} ${withState(one)}`),
    ...adminRoles(person).map((name) => `Remove the admin role of ${name}`),
    ...(person.tokens.length ? [`Cancel ${plural(person.tokens.length, "open invitation")}`] : []),
    ...(person.reach.length ? [`End the reach: ${readable(person.reach.join(", "))}`] : []),
  ];
  const fields = [
    h("p", {}, `This ends all of this person's access to ${readable(mesh.name)} within seconds. You cannot undo it.`),
    h("ul", { class: "names" }, items(lines)),
    cautions(losses),
    field("Reason (visible to all members)", h("input", { name: "reason", maxlength: 200, placeholder: "left" })),
    field(
      `Type ${readable(person.name)} to confirm`,
      h("input", { name: "name", required: true, autocomplete: "off" }),
    ),
  ];
  const send = async (values) => {
    if (values.name.trim().toLowerCase() !== readable(person.name)) throw new Error("The name does not match.");
    const held = [...person.machines, ...person.tokens, ...(person.admin_roles ?? [])];
    const shown = [...held.map((one) => one.id ?? one.key), ...person.reach];
    const done = await client.request("POST", pathOf(mesh, person, "evictions"), { reason: values.reason, shown });
    const problems = [
      ...done.failures,
      ...done.warnings,
      ...done.evictions.flatMap(evictionWarnings),
      ...cancellations(...done.removed_admins).map((message) => ({ message })),
    ];
    finish(changed, done.failures.length ? `${name} still has some access` : `${name} was removed`, problems);
  };
  open(`Remove ${name}?`, fields, "Remove", send, true);
}

function hasMachineIn(world, mesh, person) {
  const rows = [...world.nodes.values()].flatMap((node) => node.rows.get(mesh.id) ?? []);
  return rows.some((row) => row.ownerId === person.id || person.machines.some((one) => one.id === row.node));
}
