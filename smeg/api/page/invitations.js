// Invites machines by a short code or a token, and lists tokens.

import { accessFields, cautions } from "./access.js";
import { choice, meshField, field, open, requestButton, secret } from "./dialog.js";
import { table } from "./lookups.js";
import { readable } from "./names.js";
import { empty } from "./panel.js";
import { commands, h, splitWords } from "./words.js";

// `person` is a row of the tab "People", or null if the form asks for the owner. `phone` gets the chosen mesh, and the
// fields for the owner and the duration.
export function invite(client, meshes, first, phone, person, refresh, needsOwner = false) {
  const roles = choice("role", [
    ["peer", "peer: accepts connections if it can"],
    ["client", "client: only connects to others"],
  ]);
  // A peer relays for others and adds devices, so a guest is a client unless the admin decides otherwise.
  let isRoleChosen = false;
  roles.addEventListener("change", () => (isRoleChosen = true));
  const access = accessFields(client, first, person, (isTemporary) => {
    if (!isRoleChosen) roles.value = isTemporary ? "client" : "peer";
  });
  if (needsOwner) access.requireOwner();
  const addPhone = () => phone(pick?.querySelector("select").value ?? first, access);
  const pick = meshes.length > 1 ? meshField(meshes, first) : null;
  pick?.addEventListener("change", (event) => access.chooseMesh(event.target.value));
  const fields = [
    pick,
    h("p", {}, "You get a command with a one-time code. Run it on the new machine."),
    access.fields,
    h(
      "details",
      {},
      h("summary", {}, "Several machines, tags and permissions"),
      field(
        "Type",
        choice("uses", [
          ["", "Code: 1 machine, valid for 10 minutes"],
          ["1", "Token: 1 machine, valid for 1 day"],
          ["10", "Token: 10 machines, valid for 1 day"],
          ["1000", "Token: 1,000 machines, valid for 1 day"],
        ]),
      ),
      field("Role", roles),
      field(
        "Tags",
        h("input", { name: "tags", placeholder: "server …", autocomplete: "off" }),
        "Access rules can refer to tags.",
      ),
      field("Subnets that it may share", h("input", { name: "prefixes", placeholder: "192.168.1.0/24 …" })),
      h("label", { class: "check" }, h("input", { name: "exit", type: "checkbox" }), "Allow it to be an exit node"),
    ),
    h("button", { class: "plain link", type: "button", onclick: addPhone }, "Add a phone instead"),
  ];
  const title = person ? `Invite a machine for ${readable(person.title)}` : "Invite a machine";
  open(title, fields, "Invite", async ({ mesh = first, uses, role, exit, prefixes, tags }) => {
    const rights = { role, exit: exit === "on", prefixes: splitWords(prefixes), tags: splitWords(tags) };
    const create = (kind, more) =>
      client
        .request("POST", `/meshes/${mesh}/${kind}`, { ...rights, ...access.values(), ...more })
        .finally(() => void refresh());
    if (uses) {
      const { token, warnings } = await create("invites", { uses: Number(uses) });
      const words = [
        "Save this token to a file on each machine, and run ",
        h("code", {}, "sudo smeg-cli up FILE"),
        " there. Anyone with it can join.",
      ];
      return secret("Token", "Token", token, null, words, cautions(warnings));
    }
    showCode(await create("codes"));
  });
}

function showCode({ command, seconds, note, warnings }) {
  const until = new Date(Date.now() + 1000 * seconds).toLocaleTimeString("en-GB", { timeStyle: "short" });
  const state = h("p", { class: "waiting", role: "status" }, "Waiting for the machine …");
  secret(
    "Run this on the new machine",
    "Command",
    command,
    null,
    [`It works once, until ${until}. Install smegmesh there first.`],
    [state, note ? h("p", { class: "hint" }, commands(note)) : null, ...cautions(warnings)],
  );
  const joined = ({ detail }) => {
    if (detail.kind !== "joined" || !state.isConnected) return;
    state.className = "arrived";
    state.textContent = `✓ ${detail.name} has joined`;
  };
  document.addEventListener("happened", joined);
  state
    .closest("dialog")
    .addEventListener("close", () => document.removeEventListener("happened", joined), { once: true });
}

// The tokens of a mesh, for the tab "Settings".
export function tokenList(client, mesh, { tokens, other_tokens: others = [] }, changed) {
  const rows = [...tokens, ...others].map((row) => ({ ...row, owner: readable(row.owner ?? "") }));
  const columns = [["id", "ID"], ...(rows.some((row) => row.owner) ? ["owner"] : []), "expires", "uses", "used_by"];
  const cancel = (row) =>
    requestButton(
      "Cancel token",
      () => client.request("DELETE", `/meshes/${mesh.id}/tokens/${row.id}`),
      () => changed("The token was cancelled"),
      "danger",
    );
  return [rows.length ? table(rows, columns, cancel) : empty("No join tokens.")];
}
