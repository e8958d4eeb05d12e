// Invites machines by a short code or a token, and lists tokens.

import { DAY, accessFields, cautions, expiryWords, now } from "./access.js";
import { allowCancel, askAtEscape, choice, meshField, field, open, requestButton, secret } from "./dialog.js";
import { codeStatus, inviteUnlessCancelled } from "./invitation_fate.js";
import { table } from "./lookups.js";
import { readable } from "./names.js";
import { empty } from "./panel.js";
import { commands, dateAndTime, h, splitWords } from "./words.js";

const TYPES = [
  ["", "Code: 1 machine, valid for 10 minutes"],
  ["1", "Token: 1 machine, valid for 1 day"],
  ["10", "Token: 10 machines, valid for 1 day"],
  ["1000", "Token: 1,000 machines, valid for 1 day"],
];
const AS_MEMBER =
  "Let this guest join as a member, who can read the names, owners and public addresses of all machines, " +
  "the access rules, and the reasons for evictions";

// `person` is a row of the tab "People", or null if the form asks for the owner. `phone` gets the chosen mesh, and the
// fields for the owner and the duration. With `guest`, the fields of guests.js, the form adds a new person,
// and keeps the `access` that was entered for a device.
export function invite(client, meshes, first, phone, person, refresh, guest = null, access = null) {
  const roles = choice("role", [
    ["", "default: client for a guest, otherwise peer"],
    ["peer", "peer: accepts connections if it can"],
    ["client", "client: only connects to others"],
  ]);
  // A peer relays for others and adds devices, so a temporary member is a client unless the admin decides otherwise.
  let isRoleChosen = false;
  roles.addEventListener("change", () => (isRoleChosen = true));
  access ??= accessFields(client, first, person);
  access.watch((isTemporary) => {
    if (!isRoleChosen) roles.value = isTemporary ? "client" : "";
  });
  const permissions = h(
    "fieldset",
    {},
    field("Role", roles),
    field("Subnets that it may share", h("input", { name: "prefixes", placeholder: "192.168.1.0/24 …" })),
    h("label", { class: "check" }, h("input", { name: "exit", type: "checkbox" }), "Allow it to be an exit node"),
  );
  const consent = h(
    "fieldset",
    { hidden: true, disabled: true },
    h("label", { class: "check" }, h("input", { name: "member", type: "checkbox", required: true }), AS_MEMBER),
  );
  // Only the daemon knows whether an owner or a tag makes a guest's first member.
  const askForConsent = (error) => {
    if (error.code === "member-needed") consent.hidden = consent.disabled = false;
    throw error;
  };
  guest?.hidesForGuest(permissions);
  guest?.showsForGuest(consent);
  const addPhone = () => phone(pick?.querySelector("select").value ?? first, access);
  const pick = meshes.length > 1 ? meshField(meshes, first) : null;
  pick?.addEventListener("change", (event) => access.chooseMesh(event.target.value));
  // A person is rarely at her machine within the ten minutes of a code.
  const type = choice("uses", TYPES, guest ? "1" : "");
  const explanation = h("p", {});
  const explain = () =>
    (explanation.textContent = type.value
      ? "You get a token that is valid for a day. Send it in a private message."
      : "You get a command with a one-time code. Run it on the new machine.");
  type.addEventListener("change", explain);
  explain();
  const fields = [
    pick,
    explanation,
    access.fields,
    guest?.fields,
    consent,
    h(
      "details",
      {},
      h("summary", {}, "Several machines, tags and permissions"),
      field("Type", type),
      field("Tags", access.tags, "Access rules can refer to tags."),
      permissions,
    ),
    h("button", { class: "plain link", type: "button", onclick: addPhone }, "Add a phone instead"),
    guest?.progress,
  ];
  const forWhom = person ? ` for ${readable(person.title)}` : "";
  const send = ({ mesh = first, uses, role, exit, prefixes = "", tags, member }, form) => {
    const isCancelled = allowCancel(form);
    const rights = { exit: exit === "on", prefixes: splitWords(prefixes), tags: splitWords(tags) };
    if (role) rights.role = role;
    if (member) rights.member = true;
    const create = async (body) => {
      const post = (kind, more) =>
        inviteUnlessCancelled(client, mesh, kind, { ...body, ...more }, isCancelled).finally(() => void refresh());
      const made = await (uses ? post("invites", { uses: Number(uses), expires: DAY }) : post("codes")).catch(askForConsent);
      if (!made) return;
      if (uses) showToken(made, access.ownerName());
      else showCode(client, mesh, made);
    };
    const body = { ...rights, ...access.values() };
    return guest ? guest.submit(body, create) : create(body);
  };
  open(guest ? "Add a person" : `Invite a machine${forWhom}`, fields, "Invite", send);
}

function showToken({ token, command, ends, warnings }, owner) {
  const words = [
    "Save this token to a file on each machine, and run ",
    h("code", {}, command),
    " there. Anyone with it can join.",
  ];
  const terms = h("p", {}, `It can be used until ${dateAndTime(now() + DAY)}. The access ${expiryWords(ends)}.`);
  secret(owner ? `Token for ${owner}` : "Token", "Token", token, null, words, [terms, ...cautions(warnings)]);
  askAtEscape();
}

function showCode(client, mesh, { id, command, seconds, note, warnings }) {
  const expiry = Date.now() + 1000 * seconds;
  const until = new Date(expiry).toLocaleTimeString("en-GB", { timeStyle: "short" });
  const state = codeStatus(client, mesh, id, expiry);
  secret(
    "Run this on the new machine",
    "Command",
    command,
    null,
    [`It works once, until ${until}. Install smegmesh there first.`],
    [state, note ? h("p", { class: "hint" }, commands(note)) : null, ...cautions(warnings)],
  );
}

// The tokens of a mesh, for the tab "Settings".
export function tokenList(client, mesh, { tokens, other_tokens: others }, changed) {
  const rows = [...tokens, ...others].map((row) => ({ ...row, owner: readable(row.owner ?? "") }));
  const columns = [["id", "ID"], ...(rows.some((row) => row.owner) ? ["owner"] : []), "expires", "uses", "used_by"];
  const cancel = (row) =>
    requestButton(
      "Cancel token",
      () => client.request("DELETE", `/meshes/${mesh.id}/tokens/${row.id}`),
      (answer) => changed(answer.changed ? "The token was cancelled" : "The token was no longer valid"),
      "danger for-admins",
    );
  return [rows.length ? table(rows, columns, cancel) : empty("No join tokens.")];
}
