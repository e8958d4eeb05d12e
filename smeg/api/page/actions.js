// The buttons in the details of a machine.

import { changeAccess } from "./access.js";
import { disableOrEnable, moveDevice, renewDevice } from "./devices.js";
import * as members from "./members.js";
import { button, forAdmins } from "./panel.js";
import * as profile from "./profile.js";
import { forget, tag } from "./selection.js";
import { errorText } from "./words.js";

export function actions(node, { client, world, changed, refresh, toast, showPath }) {
  const dialog = (text, open, kind) => button(text, () => open(client, world, node, changed), kind);
  const access = forAdmins(dialog(node.state === "expired" ? "Extend…" : "Owner and expiry…", changeAccess));
  const rights = forAdmins(dialog("Tags and permissions…", members.rights));
  const evict = forAdmins(dialog("Evict…", members.evict, "danger"));
  if (node.first.isOut) return [access, evict];
  if (node.marks.has("self"))
    return [
      dialog("Rename…", profile.rename),
      rights,
      access,
      dialog("Alias, description…", profile.editAlias),
      dialog("Services…", profile.editServices),
      dialog("Rotate key…", profile.rotateKey),
    ];
  const tests = [
    button("Ping", () => ping(client, node, toast)),
    button("Trace path", () => showPath(world.self?.id, node.id)),
  ];
  if (node.marks.has("phone"))
    return [...tests, access, ...deviceActions(node.first, { client, world, changed, refresh })];
  const meshes = world.meshesOf(node);
  const offline = meshes
    .map((mesh) => ({ mesh, row: node.rows.get(mesh.id) }))
    .filter(({ row }) => row.status === "offline");
  const unappointed = meshes.filter((mesh) => !node.rows.get(mesh.id).admin);
  const makeAdmin = () =>
    members.appoint(client, world, unappointed, changed, node.id).catch((error) => toast(errorText(error)));
  const forgetIt = () => forget(client, offline, (done, text) => changed(text));
  return [
    ...tests,
    access,
    rights,
    dialog("Rename…", profile.rename),
    unappointed.length ? forAdmins(button("Make admin…", makeAdmin)) : null,
    offline.length ? forAdmins(button("Forget…", forgetIt, "danger")) : null,
    evict,
  ];
}

// A device's peer or an admin can renew and disable it. The peer removes it, and an admin evicts it.
function deviceActions(device, { client, world, changed, refresh }) {
  const line = { row: device, mesh: world.meshes.find((mesh) => mesh.id === device.mesh) };
  const tags = button("Tags…", () => tag(client, [line], (done, text) => changed(text)));
  const toggle = () => disableOrEnable(client, device, changed);
  const controls = [
    forAdmins(tags),
    button("Renew…", () => renewDevice(client, world, device, refresh)),
    forAdmins(button("Move…", () => moveDevice(client, world, device, refresh))),
    device.status === "expired" ? null : button(device.disabled ? "Enable…" : "Disable…", toggle),
    device.added_here
      ? button("Remove…", () => members.removeDevice(client, device, changed), "danger")
      : button("Evict…", () => members.evictDevice(client, device, changed), "danger"),
  ].filter(Boolean);
  return device.added_here ? controls : controls.map(forAdmins);
}

async function ping(client, node, toast) {
  toast(`Pinging ${node.name} …`);
  try {
    const answer = await client.request("POST", "/pings", { node: node.first.address, count: 3 });
    toast(
      answer.received
        ? `${node.name}: ${answer.received} of ${answer.sent} replies, average ${answer.mean_ms} ms`
        : `${node.name}: no reply`,
    );
  } catch (error) {
    toast(errorText(error));
  }
}
