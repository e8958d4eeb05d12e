// Adds a phone or a computer with the WireGuard app, and shows its files.

import { choice, field, meshField, open, secret } from "./dialog.js";
import { commands, h, splitWords } from "./words.js";

const MAX_TUNNEL_NAME = 15; // the apps name a tunnel after its file
const SPARE = "-spare";

export function addDevice(client, world, first, changed) {
  const spare = choice("spare", []);
  const offerSpares = (mesh) => {
    const rows = world.members.map((node) => node.rows.get(mesh)).filter((row) => row?.role === "peer" && !row.self);
    spare.replaceChildren(h("option", { value: "" }, "none"), ...rows.map((row) => h("option", { value: row.node }, row.name)));
  };
  offerSpares(first);
  const meshes = world.meshes.length > 1 ? meshField(world.meshes, first) : null;
  meshes?.addEventListener("change", (event) => offerSpares(event.target.value));
  const fields = [
    h("p", {}, "A phone, Mac or Windows computer with the WireGuard app. It connects to this node."),
    meshes,
    field("Device name", h("input", { name: "name", required: true, maxlength: 63, placeholder: "phone" })),
    h("label", { class: "check" }, h("input", { name: "exit", type: "checkbox" }), "Send all its traffic to the internet through the mesh"),
    field("Spare peer", spare, "A second file, which you turn on by hand while this node is down."),
    h(
      "details",
      {},
      h("summary", {}, "Expiry, tags, or a key of its own"),
      field(
        "Valid for",
        choice("expires", [
          ["", "until it is removed"],
          ["86400", "a day"],
          ["2592000", "30 days"],
          ["31536000", "a year"],
        ]),
      ),
      field("Tags", h("input", { name: "tags", placeholder: "family …", autocomplete: "off" }), "Only an admin can give them."),
      field("Public key", h("input", { name: "public_key", autocomplete: "off" }), "Then the file has no private key."),
    ),
  ];
  open("Add a phone", fields, "Add", async ({ mesh = first, name, exit, tags, ...optional }) => {
    const given = Object.fromEntries(Object.entries(optional).filter(([, value]) => value));
    const body = { name, exit: exit === "on", tags: splitWords(tags), ...given };
    showFile(await client.request("POST", `/meshes/${mesh}/device-files?qr=true`, body), false);
    changed();
  });
}

// Shows one file at a time, so that a camera cannot scan the wrong one.
function showFile(made, isSpare) {
  const text = isSpare ? made.spare_configuration : made.configuration;
  const suffix = isSpare ? SPARE : "";
  const file = `${made.name.slice(0, MAX_TUNNEL_NAME - suffix.length)}${suffix}.conf`;
  const words = made.has_private_key
    ? "Scan this with the WireGuard app, or import the file. Keep it secret: it has the private key, and is shown only now."
    : "The private key is missing: in the app, paste these lines below the device's PrivateKey.";
  const other = isSpare ? "Show the usual tunnel" : "Show the spare tunnel";
  const buttons = [
    h("button", { type: "button", onclick: () => download(file, text) }, `Download ${file}`),
    made.spare ? h("button", { type: "button", onclick: () => showFile(made, !isSpare) }, other) : null,
  ];
  const remarks = made.remarks.map((remark) => h("p", { class: "hint" }, commands(remark)));
  const title = isSpare ? `The spare tunnel of ${made.name}, by way of ${made.spare}` : `${made.name} was added`;
  secret(title, "Configuration", text, isSpare ? made.spare_qr : made.qr, words, remarks, buttons);
}

function download(name, text) {
  const href = URL.createObjectURL(new Blob([text], { type: "application/octet-stream" }));
  h("a", { href, download: name }).click();
  URL.revokeObjectURL(href);
}
