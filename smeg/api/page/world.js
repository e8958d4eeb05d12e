// The state of the meshes, combined from the answers of the API. A node that is in several meshes appears once.
//
// The facts about a member, such as its `condition` and whether it is an `exit`, are fields of its row: see `MemberRow`
// in smeg/commands/members.py. Add a new fact there, so that scripts get it, too.

import { readable } from "./names.js";
import { neverExpires } from "./words.js";

const MAX_SAMPLES = 180; // samples of traffic that are kept for each node
const MAX_EVENTS = 400;
const OWNER_TAG = /^(user|sso|sso-name|sso-tag|sso-state)--/; // see smeg/model/settings/owners.py
const OWNER_ID = /^(user|sso)--/;

export const ordinaryTags = (tags) => tags.filter((tag) => !OWNER_TAG.test(tag));

// The one word for the state of a row: its `presence`, or a `condition` that says more. signs.js explains the words.
function statusOf({ presence, condition, ends }) {
  if (presence === "disabled") return ends && ends <= Date.now() / 1000 ? "expired" : presence;
  if (presence === "offline") return ["quarantined", "never-connected"].includes(condition) ? condition : presence;
  return ["daemon-down", "quarantined", "unreachable"].includes(condition) ? condition : presence;
}

function memberRow(fields, mesh) {
  const row = { owner: "", shares: [], ...fields, mesh };
  row.ownerId = row.tags.find((tag) => OWNER_ID.test(tag));
  row.signsIn = Boolean(row.ownerId?.startsWith("sso--"));
  row.policyTags = row.tags.filter((tag) => row.tags.includes(`sso-tag--${tag}`));
  row.tags = ordinaryTags(row.tags);
  return { ...row, status: statusOf(row), dnsName: readable(row.dns_name ?? "") };
}

// A device without smeg-node gets the fields of a member, so that the table and the map can show both.
function deviceRow(device, mesh, members) {
  const peer = members.find((row) => row.node === device.peer);
  const fields = {
    ...device,
    name: device.display_name,
    label: device.name, // for the API
    node: device.wireguard,
    role: "phone",
    via: [{ node: peer?.node, name: device.via }],
    isOwn: Boolean(peer?.self),
    reason: peer?.path === "none" ? peer.reason : null,
    endpoints: [],
    services: [],
  };
  return memberRow(fields, mesh);
}

// An expired member is out of the mesh, so only the table shows it. Its node is separate from that in other meshes.
function expiredRow(fields, mesh) {
  const blank = { role: "", endpoints: [], services: [], via: [], received: 0, sent: 0 };
  return memberRow({ ...blank, ...fields, state: "expired", condition: "expired", presence: "expired", isOut: true }, mesh);
}

// The marks that a row has, in the order in which they are shown. `is:` searches for them.
export const marksOf = (row) =>
  Object.entries({
    self: row.self,
    leader: row.leader,
    admin: row.admin,
    temporary: row.status !== "expired" && (row.ends || (row.role === "phone" && !neverExpires(row))),
    exit: row.exit,
    unhealthy: row.problems?.length,
    sharing: row.shares.length,
    phone: row.role === "phone",
  }).flatMap(([mark, has]) => (has ? [mark] : []));

// A namesake that was there before is another device.
function renewalsBetween(before, after) {
  const onlyIn = (nodes, others) => [...nodes.values()].filter(({ id, marks }) => marks.has("phone") && !others.has(id));
  const nameOf = ({ first }) => `${first.mesh} ${first.label}`;
  const added = new Map(onlyIn(after, before).map((node) => [nameOf(node), node.id]));
  return new Map(onlyIn(before, after).map((node) => [node.id, added.get(nameOf(node))]));
}

export class World {
  constructor() {
    this.status = null;
    this.meshes = [];
    // Members by node id, and phones by key: {id, name, state, marks, rows by mesh id, first: the first of these rows}
    this.nodes = new Map();
    this.renewals = new Map(); // by their former ids, those of the phones that got a new key in the last update
    this.self = undefined; // the node that serves the web UI
    this.members = []; // the nodes without the phones
    this.distantMeshes = []; // meshes that this node is not in: {name, from, bridges: [node id or name]}
    this.events = []; // newest first
    this.traffic = new Map(); // by node id: {at: [], received: [], sent: []}
    this.answers = null; // what members have answered: see answers.js
    this.ownChanges = 0; // how many changes were made in this page
    this.fetched = 0; // the time of the last update, in milliseconds since 1970
  }

  // `lists` has one answer of the API for each mesh, in the order of `meshes`.
  update(status, meshes, lists, routes, now) {
    this.status = status;
    this.meshes = meshes;
    this.fetched = now;
    const nodes = new Map();
    meshes.forEach((mesh, index) => {
      const { members, statics, expired } = lists[index];
      const devices = statics.map((one) => deviceRow(one, mesh.id, members));
      const out = expired.map((one) => expiredRow(one, mesh.id));
      for (const row of [...members.map((one) => memberRow(one, mesh.id)), ...devices, ...out]) {
        const id = row.isOut ? `${mesh.id} ${row.node}` : row.node;
        const node = nodes.get(id) ?? { id, name: row.name, rows: new Map(), marks: new Set() };
        node.rows.set(mesh.id, row);
        for (const mark of marksOf(row)) node.marks.add(mark);
        nodes.set(id, node);
      }
    });
    for (const node of nodes.values()) {
      if (node.rows.size > 1) node.marks.add("bridge");
      node.first = node.rows.values().next().value;
      const statuses = [...node.rows.values()].map((row) => row.status);
      node.state = BEST_FIRST.find((one) => statuses.includes(one)) ?? statuses[0];
    }
    this.renewals = renewalsBetween(this.nodes, nodes);
    this.nodes = nodes;
    this.members = [...nodes.values()].filter((node) => !node.marks.has("phone") && !node.first.isOut);
    this.self = this.members.find((node) => node.marks.has("self"));
    this.distantMeshes = this.#findDistantMeshes(routes);
    for (const node of nodes.values()) this.#sample(node, now);
  }

  // Marks the bridges to meshes that this node is not in, and returns these meshes.
  #findDistantMeshes(routes) {
    const ids = new Map(this.meshes.map((mesh) => [mesh.name, mesh.id]));
    const found = new Map();
    for (const route of routes) {
      if (!route.node || (route.state !== "chosen" && route.state !== "standby")) continue;
      if (route.path.length > 1) this.nodes.get(route.node)?.marks.add("bridge");
      for (let step = 1; step < route.path.length; step++) {
        const name = route.path[step];
        if (ids.has(name)) continue;
        const before = route.path[step - 1];
        const distant = found.get(name) ?? { name, from: ids.get(before) ?? before, bridges: new Set() };
        distant.bridges.add(step === 1 ? route.node : route.bridges[step - 1]);
        found.set(name, distant);
      }
    }
    return [...found.values()];
  }

  #sample(node, now) {
    const rows = [...node.rows.values()];
    const samples = this.traffic.get(node.id) ?? { at: [], received: [], sent: [] };
    samples.at.push(now);
    samples.received.push(rows.reduce((sum, row) => sum + row.received, 0));
    samples.sent.push(rows.reduce((sum, row) => sum + row.sent, 0));
    if (samples.at.length > MAX_SAMPLES) for (const list of Object.values(samples)) list.shift();
    this.traffic.set(node.id, samples);
  }

  // Bytes per second between samples. A counter that went back was reset.
  rates(id, which) {
    const samples = this.traffic.get(id);
    if (!samples) return [];
    return samples.at.slice(1).map((at, index) => {
      const elapsed = (at - samples.at[index]) / 1000;
      return elapsed > 0 ? Math.max(0, samples[which][index + 1] - samples[which][index]) / elapsed : 0;
    });
  }

  addEvent(event) {
    this.events.unshift(event);
    this.events.length = Math.min(this.events.length, MAX_EVENTS);
  }

  // The name of the machine that serves the web UI.
  get ownName() {
    return readable(this.status.name);
  }

  get ownRows() {
    return [...(this.self?.rows.values() ?? [])];
  }

  ownRow(mesh) {
    return this.self?.rows.get(mesh);
  }

  isAdminOf(mesh) {
    return Boolean(this.ownRow(mesh)?.admin);
  }

  // Whether the machine of an earlier row is no longer in its mesh. Without its own row there, the page does not know.
  isGone({ mesh, node, role, name }) {
    if (!this.ownRow(mesh)) return false;
    const rows = [...this.nodes.values()].flatMap((one) => one.rows.get(mesh) ?? []);
    const isRenewed = (row) => role === "phone" && row.role === "phone" && row.name === name;
    return !rows.some((row) => row.node === node || isRenewed(row));
  }

  meshesOf(node) {
    return this.meshes.filter((mesh) => node.rows.has(mesh.id));
  }

  // The number of members that are online, without the phones.
  onlineIn(mesh) {
    return this.members.filter((node) => node.rows.get(mesh.id)?.status === "online").length;
  }

  meshName(id) {
    return this.meshes.find((mesh) => mesh.id === id)?.name ?? id;
  }
}

// A node in several meshes is drawn in the best of its states, as in `smeg-cli get-graph`. But if it is unreachable in
// one of them, that is shown.
const BEST_FIRST = ["unreachable", "online", "daemon-down", "unknown", "offline", "quarantined"];
