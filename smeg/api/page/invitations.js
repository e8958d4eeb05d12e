// Invites machines by a short code or a token, and lists tokens.

import { choice, meshField, field, open, requestButton, secret } from "./dialog.js";
import { table } from "./lookups.js";
import { empty } from "./panel.js";
import { commands, h, splitWords } from "./words.js";

export function invite(client, meshes, first, phone) {
  const fields = [
    meshes.length > 1 ? meshField(meshes, first) : null,
    h("p", {}, "You get a command with a one-time code. Run it on the new machine."),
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
      field(
        "Role",
        choice("role", [
          ["peer", "peer: accepts connections if it can"],
          ["client", "client: only connects to others"],
        ]),
      ),
      field(
        "Tags",
        h("input", { name: "tags", placeholder: "server …", autocomplete: "off" }),
        "Access rules can refer to tags.",
      ),
      field("Subnets that it may share", h("input", { name: "prefixes", placeholder: "192.168.1.0/24 …" })),
      h("label", { class: "check" }, h("input", { name: "exit", type: "checkbox" }), "Allow it to be an exit node"),
    ),
    h("button", { class: "plain link", type: "button", onclick: phone }, "Add a phone instead"),
  ];
  open("Invite a machine", fields, "Invite", async ({ mesh = first, uses, role, exit, prefixes, tags }) => {
    const rights = { role, exit: exit === "on", prefixes: splitWords(prefixes), tags: splitWords(tags) };
    if (uses) {
      const { token } = await client.request("POST", `/meshes/${mesh}/invites`, { uses: Number(uses), ...rights });
      const words = [
        "Save this token to a file on each machine, and run ",
        h("code", {}, "sudo smeg-cli up FILE"),
        " there. Anyone with it can join.",
      ];
      return secret("Token", "Token", token, null, words);
    }
    showCode(await client.request("POST", `/meshes/${mesh}/codes`, rights));
  });
}

function showCode({ command, seconds, note }) {
  const until = new Date(Date.now() + 1000 * seconds).toLocaleTimeString("en-GB", { timeStyle: "short" });
  const state = h("p", { class: "waiting", role: "status" }, "Waiting for the machine …");
  secret(
    "Run this on the new machine",
    "Command",
    command,
    null,
    [`It works once, until ${until}. Install smegmesh there first.`],
    [state, note ? h("p", { class: "hint" }, commands(note)) : null],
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
export function tokenList(client, mesh, { tokens: rows }, changed) {
  const cancel = (row) =>
    requestButton(
      "Cancel token",
      () => client.request("DELETE", `/meshes/${mesh.id}/tokens/${row.id}`),
      () => changed("The token was cancelled"),
      "danger",
    );
  return [rows.length ? table(rows, [["id", "ID"], "expires", "uses", "used_by"], cancel) : empty("No join tokens.")];
}
