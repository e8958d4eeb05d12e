// The permissions of other members to share subnets and to be exit nodes, as the tab "Routes" lists and revokes them.
//
// A permission is {node, name, meshId, mesh}, and `prefix` unless it is that of an exit node. Like a share or an exit
// node, it has the name of its mesh in `mesh`.

import { cancellations } from "./access.js";
import { close, open, requestButton } from "./dialog.js";
import { table } from "./lookups.js";
import { readable } from "./names.js";
import { showCommand } from "./other_machine.js";
import { button, hint } from "./panel.js";
import { strandedRecords } from "./records.js";
import { lossesOf } from "./users.js";
import { errorText, h } from "./words.js";

const otherRows = (world) => world.members.flatMap((node) => [...node.rows.values()]).filter((row) => !row.self);
const holder = (world, { node, name, mesh }) => ({ node, name, meshId: mesh, mesh: world.meshName(mesh) });

export const subnetPermissions = (world) =>
  otherRows(world).flatMap((row) => (row.rights?.prefixes ?? []).map((prefix) => ({ ...holder(world, row), prefix })));

export const exitPermissions = (world) =>
  otherRows(world)
    .filter((row) => row.rights?.exit)
    .map((row) => holder(world, row));

const inWords = ({ prefix }) => (prefix ? `share ${prefix === "::/0" ? "any subnet" : prefix}` : "be an exit node");
const revocationOf = ({ prefix }) => (prefix ? { prefixes: [prefix] } : { exit: true });

// An offer is a share or an exit node.
const isFor = (offer, { node, mesh, prefix }) =>
  offer.node === node && offer.mesh === mesh && (!prefix || offer.network === prefix);

// The button that revokes the permission for exactly this offer, or null if there is none.
export function revokeButtonFor(context, offer, permissions) {
  const permission = permissions.find((one) => isFor(offer, one));
  return permission ? revokeButton(context, permission) : null;
}

// The button that ends the share of another member. Only a whole permission can be revoked.
export function stopButton(context, share, permissions) {
  const explanation = `This stops sharing ${share.network}. You can also revoke its wider permission in the list.`;
  const showHow = () => showCommand(share.name, ["unshare", share.network], explanation);
  return revokeButtonFor(context, share, permissions) ?? button("Stop…", showHow, "danger");
}

// Lists the permissions that have no button at one of the `offers`.
export function furtherPermissions(context, offers, permissions) {
  const further = permissions.filter((one) => !offers.some((offer) => isFor(offer, one)));
  if (!further.length) return [];
  const rows = further.map((one) => ({ ...one, machine: readable(one.name), may: inWords(one) }));
  return [
    h("p", {}, offers.length ? "Further permissions:" : "Permissions:"),
    table(rows, ["machine", "may", "mesh"], (row) => revokeButton(context, row)),
  ];
}

// Sentences on who and what depends on the permissions {exit, prefixes} of a member.
export async function revocationLosses(client, world, row, { exit = false, prefixes = [] }) {
  const stranded = prefixes.length ? await strandedRecords(client, row.mesh, { node: row.node, prefixes }) : [];
  return [...(await lossesOf(client, world, row, { exit, prefixes })), ...stranded];
}

function revokeButton(context, permission) {
  const { client, world } = context;
  const { node, meshId } = permission;
  const ask = () => revocationLosses(client, world, world.nodes.get(node).rows.get(meshId), revocationOf(permission));
  return requestButton("Revoke…", ask, (losses) => revoke(context, permission, losses), "danger for-admins");
}

function revoke({ client, changed }, permission, losses) {
  const { node, meshId } = permission;
  const [name, what] = [readable(permission.name), inWords(permission)];
  const fields = [
    h("p", {}, losses.join(" ") || `${name} is not using this permission now.`),
    hint(`${name} keeps its own settings, so a new permission brings its offer back.`),
  ];
  const send = async () => {
    const answer = await client.request("POST", `/meshes/${meshId}/revocations`, { node, ...revocationOf(permission) });
    close();
    const summary = answer.changed ? `${name} may no longer ${what}` : `${name} no longer had this permission`;
    const warnings = answer.warnings.map((warning) => `Warning: ${errorText(warning)}`);
    changed([summary, ...cancellations(answer), ...warnings].join(". "));
  };
  open(`Revoke the permission of ${name} to ${what}?`, fields, "Revoke", send, true);
}
