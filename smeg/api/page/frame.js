// The parts around the picture and the table: tabs for meshes, filters by state, the legend, and the first
// steps for a node without a mesh or without other members.

import { KINDS, STATES, glyph, kindOf } from "./signs.js";
import { byId, count, h } from "./words.js";

export function showTabs(world, mesh, choose) {
  const all = world.meshes.length > 1 ? [{ id: null, name: "All", members: world.members.length }] : [];
  const tabs = [...all, ...world.meshes].map((one) => {
    const chosen = one.id === mesh || (!mesh && world.meshes.length === 1);
    const attributes = { role: "tab", type: "button", "aria-selected": String(chosen), onclick: () => choose(one.id) };
    return h("button", attributes, one.name, h("small", {}, count(one.members)));
  });
  byId("tabs").replaceChildren(...tabs);
}

export function showLive(connected, why = "") {
  const pill = byId("live");
  pill.className = `pill ${connected ? "good" : "bad"}`;
  pill.textContent = connected ? "● live" : `○ offline ${why}`;
}

export function showChips(world, mesh, pressed, toggle) {
  const found = new Map(Object.keys(STATES).map((state) => [state, 0]));
  for (const node of world.nodes.values()) {
    for (const [id, row] of node.rows) {
      if (!mesh || id === mesh) found.set(row.condition, found.get(row.condition) + 1);
    }
  }
  const chip = ([state, number]) => {
    const on = String(pressed.has(state));
    const attributes = {
      type: "button",
      class: "chip",
      title: STATES[state] + (state === "unknown" ? "; or a phone behind another peer" : ""),
      "aria-pressed": on,
      onclick: () => toggle(state),
    };
    return h("button", attributes, glyph("peer", state, 14), `${state} `, h("b", {}, count(number)));
  };
  const chips = [...found].filter(([state, number]) => number || state === "alive" || pressed.has(state)).map(chip);
  byId("chips").replaceChildren(...chips);
}

export function showEmpty(world, { invite, make, join }) {
  const container = byId("empty");
  const alone = world.meshes.length > 0 && world.nodes.size === 1;
  document.body.classList.toggle("meshless", !world.meshes.length);
  container.hidden = world.meshes.length > 0 && !alone;
  container.className = alone ? "alone" : "";
  const main = (text, act) => h("button", { class: "main", type: "button", onclick: act }, text);
  const buttons = alone
    ? [main("Invite a machine", invite)]
    : [main("Create a mesh", make), h("button", { type: "button", onclick: join }, "Join a mesh")];
  const text = alone
    ? [h("p", {}, "This node is the only member.")]
    : [
        h("h2", {}, "This node is not in a mesh yet"),
        h("p", {}, "Create a mesh and invite other machines, or join a mesh with a code from one of its members."),
      ];
  if (!container.hidden) container.replaceChildren(...text, h("p", { class: "buttons" }, buttons));
}

export function showTip(node, at) {
  const tip = byId("tip");
  tip.hidden = !node;
  if (!node) return;
  const name = h("b", {}, node.name);
  const { address, ipv4, shares } = node.first;
  const lines = [address, ipv4, ...shares.map((network) => `shares ${network}`)].filter(Boolean);
  tip.replaceChildren(name, ` ${node.state}`, ...lines.map((line) => h("div", { class: "mono" }, line)));
  tip.style.left = `${Math.max(0, Math.min(at.x + 14, byId("graph").clientWidth - tip.offsetWidth))}px`;
  tip.style.top = `${Math.min(at.y + 14, byId("picture").clientHeight - tip.offsetHeight)}px`;
}

// Explains the signs that are in the picture.
export function showLegend(nodes) {
  const kinds = new Set(nodes.map(kindOf));
  const states = new Set(nodes.map((node) => node.state));
  const has = (mark) => nodes.some((node) => node.marks.has(mark));
  byId("legend").replaceChildren(
    ...KINDS.filter((kind) => kinds.has(kind)).map((kind) => h("span", {}, glyph(kind, "alive", 15), kind)),
    ...(has("leader") ? [h("span", {}, h("i", { class: "star" }, "★"), "leader")] : []),
    ...(has("self") ? [h("span", {}, h("i", { class: "own" }, "◎"), "this node")] : []),
    ...Object.keys(STATES)
      .filter((state) => state !== "alive" && states.has(state))
      .map((state) => h("span", {}, glyph("peer", state, 15), state)),
  );
}
