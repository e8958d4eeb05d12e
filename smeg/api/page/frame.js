// The parts around the map and the table: the choice of a mesh, filters by state, the legend, and the first
// steps for a node without a mesh or without other members.

import { KINDS, STATES, dot, glyph, kindOf } from "./signs.js";
import { byId, commands, count, h, moment, statusWords } from "./words.js";

// `kind` is the field `meshes` of the tab. With a single mesh there is nothing to choose.
export function showMeshes(world, kind, chosen, choose) {
  const all = kind === "any" ? [{ id: null, name: "All", members: world.members.length }] : [];
  const choices = world.meshes.length > 1 && kind !== "all" ? [...all, ...world.meshes] : [];
  const buttons = choices.map((one) => {
    const attributes = { type: "button", "aria-pressed": String(one.id === chosen), onclick: () => choose(one.id) };
    return h("button", attributes, one.name, h("small", {}, count(one.members)));
  });
  replaceButtons(byId("meshes"), buttons);
}

// The focus stays at its position.
function replaceButtons(container, buttons) {
  const focused = [...container.children].indexOf(document.activeElement);
  container.replaceChildren(...buttons);
  buttons[focused]?.focus();
}

// If this machine is an admin of none of the `meshes` that are shown, hides the controls for admins, and says why.
export function showAuthority(world, meshes) {
  // Without its own row, such as in a paused mesh, the page does not know.
  const isMereMember = ({ id }) => world.ownRow(id) && !world.isAdminOf(id);
  const isLimited = meshes.length > 0 && meshes.every(isMereMember);
  const names = meshes.map((mesh) => mesh.name).join(", ");
  const admins = [...new Set(meshes.flatMap((mesh) => mesh.admins ?? []))].join(" or ");
  const reason = `${world.ownName} is not an admin of ${names}. To invite machines or change access, ask an admin${admins && ` (${admins})`}.`;
  document.body.classList.toggle("no-admin", isLimited);
  byId("authority").hidden = !isLimited;
  byId("authority").replaceChildren(h("span", {}, reason));
}

const BANNERS_SHARE = 0.16; // of the window's height; in an outage, the machines need the rest

// Shows as many whole banners as fit, but at least one, and a button for the others.
export function foldBanners() {
  const banners = [...byId("attention").children];
  const more = byId("more-banners");
  for (const banner of banners) banner.hidden = false;
  const limit = byId("attention").getBoundingClientRect().top + BANNERS_SHARE * innerHeight;
  const beyond = (line) => banners.slice(1).filter((banner) => banner.getBoundingClientRect().bottom > line);
  more.hidden = !beyond(limit).length;
  const folded = more.hidden ? [] : beyond(limit - more.offsetHeight);
  const isUnfolded = byId("banners").classList.contains("unfolded");
  more.textContent = isUnfolded ? "Show fewer" : `Show ${count(folded.length)} more`;
  for (const banner of folded) banner.hidden = !isUnfolded;
}

export const showLive = () => showPill("good", "live");

export const hideLive = () => showPill("", "");

// `since` is the time of what the page still shows, in seconds since 1970.
export function showNotLive(why, since = null) {
  showPill("bad", since ? `${why.replace(/\.$/, "")}. This is the state of ${moment(since)}.` : why);
}

function showPill(kind, text) {
  const pill = byId("live");
  // Screen readers would repeat equal text.
  if (pill.dataset.text === text) return;
  pill.dataset.text = text;
  pill.className = `pill ${kind}`;
  pill.replaceChildren(...commands(text));
}

export function showChips(world, mesh, pressed, toggle) {
  const found = new Map(Object.keys(STATES).map((state) => [state, 0]));
  for (const node of world.nodes.values()) {
    // A node in several meshes is counted once for each state that it has.
    const rows = [...node.rows.values()].filter((row) => !mesh || row.mesh === mesh);
    for (const status of new Set(rows.map((row) => row.status))) found.set(status, found.get(status) + 1);
  }
  const chip = ([state, number]) => {
    const on = String(pressed.has(state));
    const attributes = {
      type: "button",
      class: "chip",
      title: STATES[state] + (state === "unknown" ? " For a device, only its peer may know." : ""),
      "aria-pressed": on,
      onclick: () => toggle(state),
    };
    return h("button", attributes, dot(state), `${statusWords({ status: state })} `, h("b", {}, count(number)));
  };
  const chips = [...found].filter(([state, number]) => number || state === "online" || pressed.has(state)).map(chip);
  replaceButtons(byId("chips"), chips);
}

export function showEmpty(world, tab, { invite, mayAddMeshes, make, join }) {
  const container = byId("empty");
  const alone = world.meshes.length > 0 && world.nodes.size === 1 && !tab.panel;
  // A mesh has at least this machine, so an empty list is one that could not be loaded.
  document.body.classList.toggle("meshless", !world.nodes.size);
  container.hidden = world.meshes.length ? !alone : Boolean(tab.worksWithoutMesh);
  container.className = alone ? "alone" : "";
  const main = (text, act) => h("button", { class: "main", type: "button", onclick: act }, text);
  const buttons = alone
    ? [main("Invite a machine", invite)]
    : mayAddMeshes && [main("Create a mesh", make), h("button", { type: "button", onclick: join }, "Join a mesh")];
  const advice = mayAddMeshes
    ? "Create a mesh and invite other machines, or join a mesh with a code from one of its members."
    : "To create or join a mesh, run smeg-cli on that machine.";
  const text = alone
    ? [h("p", {}, `${world.ownName} is the only member.`)]
    : [h("h2", {}, `${world.ownName} is not in a mesh yet`), h("p", {}, advice)];
  if (!container.hidden) container.replaceChildren(...text, h("p", { class: "buttons" }, buttons));
}

export function showTip(node, at) {
  const tip = byId("tip");
  tip.hidden = !node;
  if (!node) return;
  const name = h("b", {}, node.name);
  const { dnsName, address, ipv4, shares } = node.first;
  const lines = [dnsName, ipv4 ?? address, ...shares.map((network) => `subnet ${network}`)].filter(Boolean);
  tip.replaceChildren(
    name,
    ` ${statusWords({ ...node.first, status: node.state })}`,
    ...lines.map((line) => h("div", { class: "mono" }, line)),
  );
  tip.style.left = `${Math.max(0, Math.min(at.x + 14, byId("graph").clientWidth - tip.offsetWidth))}px`;
  tip.style.top = `${Math.min(at.y + 14, byId("picture").clientHeight - tip.offsetHeight)}px`;
}

// Explains the signs on the map.
export function showLegend(nodes, hops) {
  const paths = new Set(hops.map((hop) => (hop.relayed ? "relayed" : "direct")).sort());
  const kinds = new Set(nodes.map(kindOf));
  const states = new Set(nodes.map((node) => node.state));
  const has = (mark) => nodes.some((node) => node.marks.has(mark));
  byId("legend").replaceChildren(
    ...Object.keys(KINDS)
      .filter((kind) => kinds.has(kind))
      .map((kind) => h("span", {}, glyph(kind, "online", 15), KINDS[kind])),
    ...(has("leader") ? [h("span", {}, h("i", { class: "star" }, "★"), "leader")] : []),
    ...(has("self") ? [h("span", {}, h("i", { class: "own" }, "◎"), "this machine")] : []),
    ...[...paths].map((path) => h("span", {}, h("i", { class: path }), `${path} from here`)),
    ...Object.keys(STATES)
      .filter((state) => state !== "online" && states.has(state))
      .map((state) => h("span", {}, glyph("peer", state, 15), statusWords({ status: state }))),
  );
}
