// The dialogs about whole meshes, and those about the web UI.

import { cancellations, finish } from "./access.js";
import { meshField, close, field, open, dialogElement } from "./dialog.js";
import { fieldError } from "./form_errors.js";
import { warnOfLosses } from "./members.js";
import { h } from "./words.js";

export { close };

export function makeMesh(client, world, changed) {
  open(
    "Create a mesh",
    [
      h("p", {}, `${world.ownName} becomes its first member and gets its admin key.`),
      field("Name", h("input", { name: "name", required: true, maxlength: 63 }), "Letters, digits and hyphens."),
    ],
    "Create",
    async (values) => {
      await client.request("POST", "/meshes", { name: values.name });
      close();
      changed(`${values.name} was created`);
    },
  );
}

export function join(client, world, changed) {
  open(
    "Join a mesh",
    [
      field(
        "Join code or token",
        h("textarea", { name: "token", class: "mono", rows: 3, required: true, spellcheck: "false" }),
        "From `smeg-cli invite`, or from the web UI of an admin. Joining can take a few seconds.",
      ),
    ],
    "Join",
    async (values) => {
      const joined = await client.request("POST", "/meshes/join", { token: values.token });
      close();
      changed(`${world.ownName} ${joined.changed ? "has joined" : "is already in"} ${joined.mesh.name}`);
    },
  );
}

export function leave(client, world, first, changed) {
  open(
    "Leave a mesh?",
    [
      h(
        "p",
        {},
        `This removes the interface and the keys of the mesh from ${world.ownName}. An admin loses its role, and its admin and root keys are deleted, unless the root key was never saved.`,
      ),
      meshField(world.meshes, first),
    ],
    "Leave",
    async (values, form) => {
      await warnOfLosses(client, form, "Leave", values.mesh);
      const left = await client.request("DELETE", `/meshes/${values.mesh}?delete_keys=true`);
      const keys = left.keys ? [`Its root key was never saved, so its keys stay in ${left.keys}`] : [];
      const remarks = [...keys, ...cancellations(left.role_ended && left)].map((message) => ({ message }));
      finish(changed, `${world.ownName} has left the mesh`, [...left.warnings, ...remarks]);
    },
    true,
  );
}

const KEYS = [
  ["1 … 8", "go to a tab"],
  ["/", "search machines"],
  ["l", "go to the list of machines"],
  ["g", "go to the map"],
  ["arrows", "show the next machine in that direction"],
  ["Space", "select the machine in the list, to tag, forget or evict several"],
  ["Shift + click", "show the path between two nodes"],
  ["p", "show the path to the machine that is shown"],
  ["+  −  0", "zoom in, zoom out, fit to window"],
  ["i", "invite a machine"],
  ["t", "switch between light and dark"],
  ["Esc", "close the details, or clear the selection"],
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
    "Sign in to smegmesh",
    [
      h(
        "p",
        {},
        "For a sign-in link, run ",
        h("code", {}, "sudo smeg-cli web"),
        " on the machine that serves this web UI. Or enter its API token.",
      ),
      message ? h("p", { class: "wrong" }, message) : null,
      field(
        "Token",
        h("input", { name: "token", type: "password", required: true, autocomplete: "off" }),
        "It is in /var/lib/smeg-api/token, or in the file that smeg-api printed when it started. Only this tab keeps it.",
      ),
    ].filter(Boolean),
    "Sign in",
    (values) =>
      done(values.token.trim()).catch((error) => {
        throw error.status === 401 ? fieldError("token", error.message) : error; // Its hint is for programs.
      }),
  );
  dialogElement().querySelector(".cancel").remove();
}
