// Invites machines by a short code or a token, and lists tokens.

import { choice, meshField, field, open, requestButton, secret } from "./dialog.js";
import { table } from "./lookups.js";
import { hint } from "./panel.js";
import { commands, h, splitWords } from "./words.js";

export function invite(client, meshes, first, phone) {
  const fields = [
    meshes.length > 1 ? meshField(meshes, first) : null,
    h("p", {}, "The new machine joins by a short code, which you can read out or copy."),
    h(
      "details",
      {},
      h("summary", {}, "Several machines, or other rights"),
      field(
        "How",
        choice("uses", [
          ["", "a code, for one machine within ten minutes"],
          ["1", "a token, for one machine within a day"],
          ["10", "a token, for ten machines within a day"],
          ["1000", "a token, for a thousand machines within a day"],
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
        "Rules name members by these.",
      ),
      field("Routes that it may advertise", h("input", { name: "prefixes", placeholder: "2001:db8:1::/48 …" })),
      h(
        "label",
        { class: "check" },
        h("input", { name: "exit", type: "checkbox" }),
        "It may be an exit to the internet",
      ),
    ),
    h("button", { class: "plain", type: "button", onclick: phone }, "Is it a phone?"),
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
    "Type this on the new machine",
    "Command",
    command,
    null,
    [`It works once, until ${until}. smegmesh has to be installed there.`],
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
      "Cancel it",
      () => client.request("DELETE", `/meshes/${mesh.id}/tokens/${row.id}`),
      () => changed("Nobody can join with this token any more"),
      "danger",
    );
  return [
    h("p", {}, "Machines can still join with these. This machine knows the tokens that it created, and all used ones."),
    rows.length ? table(rows, ["id", "expires", "uses", "used_by"], cancel) : hint("There are none."),
  ];
}
