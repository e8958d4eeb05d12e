// The dialogs that evict members and devices, and appoint admins.

import { cancellations, evictionWarnings, finish } from "./access.js";
import { choice, meshField, close, closeWithout, field, open } from "./dialog.js";
import { table } from "./lookups.js";
import { button, hint } from "./panel.js";
import { errorText, h, sleep } from "./words.js";

export { rights } from "./rights.js";

const NEEDS_API_TOKEN =
  "A new admin would outlast this browser's sign-in, so only a browser with the API token can add one.";

const noRootKey = (world) =>
  `The root key, which appoints admins, is not on ${world.ownName}. ` +
  "To add an admin, run `smeg-cli admin add NODE` on any member. It asks for the recovery code.";

export function removeDevice(client, device, changed) {
  open(
    `Remove ${device.name}?`,
    [h("p", {}, "It loses its connection within seconds. To use it again, add it as a new device.")],
    "Remove",
    async (values, form) => {
      await warnOfLosses(client, form, "Remove", device.mesh, { node: device.address });
      const path = `/meshes/${device.mesh}/devices/${device.label}?wireguard=${encodeURIComponent(device.wireguard)}`;
      const { warnings } = await client.request("DELETE", path);
      finish(changed, `${device.name} was removed`, warnings);
    },
    true,
  );
  closeWithout([device], `${device.name} had already been removed or evicted`);
}

export function evictDevice(client, device, changed) {
  open(
    `Evict ${device.name}?`,
    [h("p", {}, `It loses its connection through ${device.via[0].name} within seconds. Its key can never be used again.`)],
    "Evict",
    async (values, form) => {
      await warnOfLosses(client, form, "Evict", device.mesh, { node: device.address });
      const answer = await client.request("POST", `/meshes/${device.mesh}/evictions`, { node: device.address });
      finish(changed, `${device.name} was evicted`, evictionWarnings(answer));
    },
    true,
  );
  closeWithout([device], `${device.name} had already been removed or evicted`);
}

// Shows what the mesh would lose, and what would break. The button then has to be pressed once more.
export async function warnOfLosses(client, form, button, mesh, query = {}) {
  const { losses, stale = [] } = await client.get(`/meshes/${mesh}/losses?${new URLSearchParams(query)}`);
  const message = [...losses, ...stale].map((loss) => loss.message).join("; ");
  if (!message || form.dataset.warned === mesh + message) return;
  form.dataset.warned = mesh + message;
  // The hints of `stale` apply only afterwards, and the result has them.
  const hints = [...losses.map((loss) => loss.hint), `press ${button} again to continue anyway`];
  throw Object.assign(new Error(message), { hint: hints.join("; ") });
}

export function evict(client, world, node, changed) {
  const meshes = world.meshesOf(node);
  const fields = [
    h(
      "p",
      {},
      `${node.name} loses its connection to all members within seconds, and cannot rejoin with its current keys. You cannot undo this.`,
    ),
    meshes.length > 1 ? meshField(meshes) : null,
    field("Reason (visible to all members)", h("input", { name: "reason", maxlength: 200, placeholder: "lost" })),
    h(
      "label",
      { class: "check" },
      h("input", { name: "guests", type: "checkbox" }),
      "Also evict the members that it admitted",
    ),
    field(`Type ${node.name} to confirm`, h("input", { name: "name", required: true, autocomplete: "off" })),
  ];
  open(
    `Evict ${node.name}?`,
    fields,
    "Evict",
    async ({ mesh = meshes[0].id, name, reason, guests }, form) => {
      if (name !== node.name) throw Object.assign(new Error("The name does not match."), { hint: `type ${node.name}` });
      const target = { node: node.first.node, with_guests: guests === "on" };
      await warnOfLosses(client, form, "Evict", mesh, target);
      const answer = await client.request("POST", `/meshes/${mesh}/evictions`, { ...target, reason });
      finish(changed, `${node.name} was evicted`, evictionWarnings(answer));
      followEviction(client, mesh, node.name, answer.tunnels, changed).catch((error) => changed(errorText(error)));
    },
    true,
  );
  closeWithout([...node.rows.values()], `${node.name} had already left or been evicted`);
}

// Reports when all online members have removed their tunnels, or which ones have not after ten seconds.
async function followEviction(client, mesh, name, tunnels, changed) {
  let waiting = [];
  for (let attempt = 0; attempt < 10; attempt++) {
    const paths = tunnels.map((key) => `/meshes/${mesh}/evictions?wireguard=${encodeURIComponent(key)}`);
    const answers = await Promise.all(paths.map((path) => client.get(path)));
    waiting = answers.flatMap((answer) => answer.waiting.map((member) => member.name));
    if (!waiting.length) {
      const unreached = answers[0].unreached.map((member) => member.name).join(", ");
      const later = unreached && `. Not reached yet: ${unreached}`;
      return changed(`Every reachable member has removed its tunnel to ${name}${later}`);
    }
    await sleep(1000);
  }
  changed(
    `These members have not confirmed yet that they removed their tunnels to ${name}: ${[...new Set(waiting)].join(", ")}`,
  );
}

// The admins of a mesh, for the tab "Settings".
export function adminList(client, world, mesh, { admins, root }, changed) {
  const remove = (row) =>
    admins.length > 1 ? button("Remove…", () => removeAdmin(client, mesh, row, changed), "danger") : null;
  const buttons = [
    button("Add an admin…", () => makeAdmin(client, world, [mesh], changed, null, admins)),
    admins.length > 1 && button("Delete the root key…", () => forgetRoot(client, world, mesh, changed), "danger"),
  ];
  const unsaved = world.status.notes.filter(({ code }) => code === "admin-key-only-here");
  return [
    table(admins, ["name", "since", "expires"], remove),
    ...unsaved.map((note) => hint(errorText(note))),
    root ? h("p", { class: "beside" }, buttons) : hint(noRootKey(world)),
  ];
}

// Offers to appoint a member in those of the `meshes` whose root key is on this machine.
export async function appoint(client, world, meshes, changed, chosen) {
  const answers = await Promise.all(meshes.map((mesh) => client.get(`/meshes/${mesh.id}/admins`)));
  const withRootKey = meshes.filter((mesh, at) => answers[at].root);
  if (!withRootKey.length) return open("Add an admin", [hint(noRootKey(world))], null);
  makeAdmin(client, world, withRootKey, changed, chosen);
}

// Appoints the member `chosen`, or lets the user choose a member that is not among `admins`.
function makeAdmin(client, world, meshes, changed, chosen, admins = []) {
  if (!client.hasApiToken) return open("Add an admin", [hint(NEEDS_API_TOKEN)], null);
  const isCandidate = ({ id, rows }) =>
    chosen ? id === chosen : rows.has(meshes[0].id) && !admins.some((row) => row.node === id);
  const candidates = world.members.filter(isCandidate).map((node) => [node.id, node.name]);
  if (!candidates.length) return open("Add an admin", [hint("All members are admins.")], null);
  const fields = [
    h("p", {}, "An admin can invite and evict, and change access rules, DNS records and permissions."),
    world.meshes.length > 1 ? meshField(meshes) : null,
    field("New admin", choice("node", candidates)),
  ];
  open("Add an admin", fields, "Make admin", async ({ mesh = meshes[0].id, node }) => {
    const { admin } = await client.request("POST", `/meshes/${mesh}/admins`, { node });
    close();
    changed(`${admin} is an admin of ${world.meshName(mesh)}`);
  });
}

function removeAdmin(client, mesh, row, changed) {
  const name = row.name || row.key.slice(0, 12);
  const undo = choice("undo", [
    ["", "nothing"],
    ["3600", "the last hour"],
    ["86400", "the last day"],
    ["604800", "the last week"],
  ]);
  const fields = [
    h("p", {}, `${name} stays a member, but can no longer invite and evict. Its tokens are cancelled.`),
    field("Also undo its changes of", undo),
  ];
  open(
    `Remove ${name} as an admin?`,
    fields,
    "Remove",
    async ({ undo }, form) => {
      const node = row.node || row.key;
      if (undo) await warnOfLosses(client, form, "Remove", mesh.id, { node, undo });
      const answer = await client.request("DELETE", `/meshes/${mesh.id}/admins/${node}${undo && `?undo=${undo}`}`);
      const outcome = [`${name} is no longer an admin of ${mesh.name}`, ...cancellations(answer)].join(". ");
      finish(changed, outcome, answer.warnings);
    },
    true,
  );
}

function forgetRoot(client, world, mesh, changed) {
  open(
    `Delete the root key from ${world.ownName}?`,
    [
      h(
        "p",
        {},
        "Save it first with ",
        h("code", {}, `smeg-cli recovery-code ${mesh.name}`),
        " or ",
        h("code", {}, `smeg-cli root export ${mesh.name} FILE`),
        ", and keep it elsewhere.",
      ),
    ],
    "Delete",
    async () => {
      await client.request("DELETE", `/meshes/${mesh.id}/root-key`);
      close();
      changed(`The root key of ${mesh.name} was deleted from ${world.ownName}`);
    },
    true,
  );
}
