// The dialogs that change this node: its name, its alias and description, its services, and its WireGuard key.

import { choice, close, field, meshField, open, requestButton } from "./dialog.js";
import { fieldError } from "./form_errors.js";
import { table } from "./lookups.js";
import { comparable, readable } from "./names.js";
import { showCommand } from "./other_machine.js";
import { h } from "./words.js";

// The name of a service becomes a part of a path, where "/" or "#" would mean something else.
const SERVICE = { pattern: "[A-Za-z0-9\\-]+", title: "Letters, digits and hyphens" };
const NAME = /^(?!-|.*-$)[\p{L}\p{M}\p{Nd}-]+$/u;

// Each machine decides its own name, so for another machine this only shows the command.
export function rename(client, world, node, changed) {
  const isOwn = node.marks.has("self");
  const present = readable(node.name);
  const input = h("input", { name: "name", value: present, required: true, maxlength: 63, autocomplete: "off" });
  const fields = [
    field("New name", input, "IP addresses and permissions stay the same. The old DNS name stops working."),
  ];
  open(`Rename ${present}`, fields, isOwn ? "Rename" : "Show the command", async ({ name }) => {
    if (!isOwn) {
      checkNewName(world, node, name.trim());
      return showCommand(present, ["rename", name.trim()], `Only ${present} itself can change its name.`);
    }
    const renamed = await client.request("PUT", "/name", { name });
    close();
    changed(renamed.changed ? `${present} is now called ${readable(renamed.name)}` : "Nothing has changed");
  });
  input.select();
}

// The other machine decides. This spares the user a walk to it with a command that must fail.
function checkNewName(world, node, name) {
  if (!NAME.test(name)) throw fieldError("name", "use only letters and digits, with hyphens between them");
  const others = [...world.nodes.values()].filter((other) => other.id !== node.id);
  const rows = others.flatMap((other) => [...other.rows.values()]).filter((row) => node.rows.has(row.mesh));
  const taken = rows.flatMap((row) => [row.label ?? row.name, row.alias ?? ""]).map(comparable);
  if (taken.includes(comparable(name))) throw fieldError("name", `${name} is the name of another machine`);
}

export function editAlias(client, world, node, changed) {
  const meshes = world.meshesOf(node);
  const fields = [
    meshes.length > 1 ? meshField(meshes) : null,
    field(
      "Alias",
      h("input", { name: "alias", value: node.first.alias, maxlength: 63, placeholder: node.name }),
      "A second name. Leave it empty to remove it.",
    ),
    field("Description", h("input", { name: "description", value: node.first.description, maxlength: 256 })),
  ];
  open(`Alias and description of ${node.name}`, fields, "Save", async ({ mesh = meshes[0].id, alias, description }) => {
    // Only what the user has changed is sent, because somebody else may have changed the rest meanwhile.
    const before = node.rows.get(mesh);
    const answers = [];
    for (const [name, value] of Object.entries({ alias, description })) {
      if (value === (before[name] ?? "")) continue;
      answers.push(await client.request("PUT", `/meshes/${mesh}/${name}`, { [name]: value }));
    }
    close();
    changed(answers.some((answer) => answer.changed) ? "Saved" : "Nothing has changed");
  });
}

export function editServices(client, world, node, changed) {
  const meshes = world.meshesOf(node);
  const withdraw = (mesh) => (row) =>
    requestButton(
      "Withdraw",
      () => client.request("DELETE", `/meshes/${mesh}/services/${row.name}?protocol=${row.protocol}`),
      () => changed(`${row.name} is no longer announced`),
      "danger",
    );
  const withServices = meshes.filter((mesh) => node.rows.get(mesh.id).services.length);
  const fields = [
    ...withServices.map((mesh) =>
      table(node.rows.get(mesh.id).services, ["name", "protocol", "port", "text"], withdraw(mesh.id)),
    ),
    meshes.length > 1 ? meshField(meshes) : null,
    field("Name", h("input", { name: "name", required: true, maxlength: 15, placeholder: "http", ...SERVICE })),
    field("Port", h("input", { name: "port", type: "number", min: 1, max: 65535, required: true })),
    field(
      "Protocol",
      choice("protocol", [
        ["tcp", "tcp"],
        ["udp", "udp"],
      ]),
    ),
    field(
      "Attributes (optional)",
      h("input", { name: "text", placeholder: "path=/" }),
      "KEY=VALUE pairs, separated by spaces.",
    ),
  ];
  open(`Services on ${node.name}`, fields, "Announce", async ({ mesh = meshes[0].id, name, port, protocol, text }) => {
    const body = { port: Number(port), protocol, text: text.split(/\s+/).filter(Boolean) };
    await client.request("PUT", `/meshes/${mesh}/services/${name}`, body);
    close();
    changed(`${name} is announced`);
  });
}

export function rotateKey(client, world, node, changed) {
  const meshes = world.meshesOf(node);
  const fields = [
    h(
      "p",
      {},
      `The IPv6 address is derived from the key, so ${node.name} gets a new one. Its DNS name stays the same.`,
    ),
    meshes.length > 1 ? meshField(meshes) : null,
    field(
      "The old address",
      choice("overlap", [
        ["86400", "works for another day"],
        ["3600", "works for another hour"],
        ["0", "stops working now"],
        ["", "of the last rotation stops working now (no new key)"],
      ]),
    ),
  ];
  open(`Rotate the WireGuard key of ${node.name}?`, fields, "Rotate", async ({ mesh = meshes[0].id, overlap }) => {
    const body = overlap === "" ? { end_old: true } : { overlap: Number(overlap) };
    const { address, signer } = await client.request("POST", `/meshes/${mesh}/keys`, body);
    close();
    const advice = body.end_old ? "" : "; then make a new backup of it";
    changed(`${node.name} gets the address ${address} as soon as ${signer} has signed the key${advice}`);
  });
}
