// The dialogs about whole meshes, and those about this page.

import { meshField, close, field, open, dialogElement } from "./dialog.js";
import { warnOfLosses } from "./members.js";
import { h } from "./words.js";

export { close };

export function makeMesh(client, changed) {
  open(
    "Create a mesh",
    [
      h("p", {}, "This node becomes its first member and gets its admin key."),
      field(
        "Name",
        h("input", { name: "name", required: true, maxlength: 63 }),
        "Letters, digits and hyphens.",
      ),
    ],
    "Create",
    async (values) => {
      await client.request("POST", "/meshes", { name: values.name });
      close();
      changed(`${values.name} was created`);
    },
  );
}

export function join(client, changed) {
  open(
    "Join a mesh",
    [
      field(
        "Short code or token",
        h("textarea", { name: "token", class: "mono", rows: 3, required: true, spellcheck: "false" }),
        "From `smeg-cli invite`, or from this page on a member. Joining can take a few seconds.",
      ),
    ],
    "Join",
    async (values) => {
      const joined = await client.request("POST", "/meshes/join", { token: values.token });
      close();
      changed(`This node has joined ${joined.mesh.name}`);
    },
  );
}

export function leave(client, meshes, first, changed) {
  open(
    "Leave a mesh",
    [
      h(
        "p",
        {},
        "This removes the interface and the keys of the mesh from this node. Root and admin keys stay on disk.",
      ),
      meshField(meshes, first),
    ],
    "Leave",
    async (values, form) => {
      await warnOfLosses(client, form, "Leave", values.mesh);
      const left = await client.request("DELETE", `/meshes/${values.mesh}`);
      close();
      changed(
        left.keys ? `This node has left the mesh. Its admin keys are in ${left.keys}` : "This node has left the mesh",
      );
    },
    true,
  );
}

export function menu(actions) {
  const rows = actions.map(([text, note, act]) =>
    h("button", { class: "wide", type: "button", onclick: act }, h("b", {}, text), h("small", {}, note)),
  );
  open("More", [h("div", { class: "menu" }, rows)], null);
}

const KEYS = [
  ["/", "find members"],
  ["g", "go to the picture"],
  ["l", "go to the table"],
  ["arrows", "select the next node in that direction"],
  ["Shift + click", "show the path between two nodes"],
  ["p", "show the path to the selected node"],
  ["+  −  0", "zoom in, zoom out, show everything"],
  ["i", "invite a machine"],
  ["v", "show the picture, the table or both"],
  ["t", "switch between light and dark"],
  ["Esc", "clear the selection"],
];

export function keys() {
  open(
    "Keyboard shortcuts",
    [
      h(
        "dl",
        { class: "keys" },
        KEYS.flatMap(([key, text]) => [h("dt", {}, h("kbd", {}, key)), h("dd", {}, text)]),
      ),
    ],
    null,
  );
}

export function askToken(done, message) {
  open(
    "smegmesh",
    [
      h("p", {}, "This page shows and changes the meshes of the machine that serves it."),
      h("p", {}, "For a link that signs you in, run ", h("code", {}, "sudo smeg-cli web"), " there. Or enter its API token."),
      message ? h("p", { class: "wrong" }, message) : null,
      field(
        "Token",
        h("input", { name: "token", type: "password", required: true, autocomplete: "off" }),
        "It is in /var/lib/smeg-api/token, or in the file that smeg-api named when it started. The token stays in this tab.",
      ),
    ].filter(Boolean),
    "Open",
    async (values) => done(values.token.trim()),
  );
  dialogElement().querySelector(".cancel").remove();
}
