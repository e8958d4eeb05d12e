// The permissions of other members to share subnets, as the tab "Routes" lists and revokes them.

import { cancellations } from "./access.js";
import { close, open, requestButton } from "./dialog.js";
import { table } from "./lookups.js";
import { readable } from "./names.js";
import { showCommand } from "./other_machine.js";
import { button, hint } from "./panel.js";
import { lossesOf } from "./users.js";
import { h } from "./words.js";

const subnetWords = (prefix) => (prefix === "::/0" ? "any subnet" : prefix);

// One {node, name, meshId, mesh, prefix} for each permission. Like a share, it has the name of its mesh in `mesh`.
export function permissionsIn(world) {
  const rows = world.members.flatMap((node) => [...node.rows.values()]).filter((row) => !row.self);
  return rows.flatMap(({ node, name, mesh, rights }) =>
    (rights?.prefixes ?? []).map((prefix) => ({ node, name, meshId: mesh, mesh: world.meshName(mesh), prefix })),
  );
}

const isFor = (share, { node, mesh, prefix }) => share.node === node && share.mesh === mesh && share.network === prefix;

// The button that ends the share of another member. Only a whole permission can be revoked.
export function stopButton(context, share, permissions) {
  const permission = permissions.find((one) => isFor(share, one));
  if (permission) return revokeButton(context, permission);
  const explanation = `This stops sharing ${share.network}. You can also revoke its wider permission in the list.`;
  return button("Stop…", () => showCommand(share.name, ["unshare", share.network], explanation), "danger");
}

// Lists the permissions that have no button at one of the `shares`.
export function furtherPermissions(context, shares, permissions) {
  const further = permissions.filter((one) => !shares.some((share) => isFor(share, one)));
  if (!further.length) return [];
  const rows = further.map((one) => ({ ...one, machine: readable(one.name), subnet: subnetWords(one.prefix) }));
  return [
    h("p", {}, shares.length ? "Further permissions:" : "Permissions:"),
    table(rows, ["machine", ["subnet", "May share"], "mesh"], (row) => revokeButton(context, row)),
  ];
}

function revokeButton(context, permission) {
  const { client, world } = context;
  const { node, meshId, prefix } = permission;
  const ask = () => lossesOf(client, world, world.nodes.get(node).rows.get(meshId), { prefixes: [prefix] });
  return requestButton("Revoke…", ask, (losses) => revoke(context, permission, losses), "danger");
}

function revoke({ client, changed }, { node, name: label, meshId, prefix }, losses) {
  const [name, subnet] = [readable(label), subnetWords(prefix)];
  const fields = [
    h("p", {}, losses.join(" ") || `${name} is not using this permission now.`),
    hint(`${name} keeps its own settings, so a new permission brings its share back.`),
  ];
  const send = async () => {
    const answer = await client.request("POST", `/meshes/${meshId}/revocations`, { node, prefixes: [prefix] });
    close();
    const summary = answer.changed ? `${name} may no longer share ${subnet}` : `${name} no longer had this permission`;
    const warnings = answer.warnings.map((warning) => `Warning: ${warning.message}`);
    changed([summary, ...cancellations(answer), ...warnings].join(". "));
  };
  open(`Revoke the permission of ${name} to share ${subnet}?`, fields, "Revoke", send, true);
}
