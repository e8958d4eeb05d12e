// The details of one node: its names and keys, the path to it, its traffic and its events.

import { copyable } from "./clipboard.js";
import { badges } from "./columns.js";
import { connectionParts } from "./connections.js";
import { healthParts } from "./health.js";
import { readable } from "./names.js";
import { button } from "./panel.js";
import { dot, meaningOf } from "./signs.js";
import { eventEntries } from "./timeline.js";
import { ago, bytes, commands, dateAndTime, h, neverExpires, path, statusWords } from "./words.js";

const HISTORY = 12; // the most events of one node that are shown

export function showDetail(container, world, id, { actions, choosePathFrom }) {
  const node = world.nodes.get(id);
  const focused = [...container.querySelectorAll("button")].indexOf(document.activeElement);
  if (container.dataset.node !== id) container.scrollTop = 0;
  container.dataset.node = id;
  const elapsed = (Date.now() - world.fetched) / 1000;
  const status = statusWords([...node.rows.values()].find((row) => row.status === node.state));
  const parts = [
    h(
      "header",
      {},
      h("h2", {}, readable(node.name)),
      h("p", {}, dot(node.state), h("span", {}, status), badges(node.marks, node.first)),
    ),
    node.state === "online" && !node.marks.has("phone") ? null : h("p", { class: "hint" }, meaningOf(node)),
    unreachedReason(node),
    node.first.description ? h("p", { class: "description" }, node.first.description) : null,
    h("p", { class: "buttons" }, actions(node), button("Path to…", () => choosePathFrom(node.id))),
    h("p", { class: "hint with-mouse" }, "Shift-click another machine to see the path between the two."),
  ];
  for (const row of node.rows.values()) parts.push(inMesh(world, row, elapsed));
  parts.push(traffic(world, node));
  for (const row of node.rows.values()) parts.push(...answered("Incoming connections", connectionParts, world, row));
  parts.push(history(world, node));
  container.replaceChildren(...parts.filter(Boolean));
  // The details are replaced every few seconds. The focused button must stay focused.
  if (focused >= 0) container.querySelectorAll("button")[focused]?.focus();
}

const isUnreached = (row) => row.path === "none" || row.condition === "unreachable";

// Why this node does not reach the selected one.
function unreachedReason(node) {
  const row = [...node.rows.values()].find((one) => isUnreached(one) && one.reason);
  return row ? h("p", { class: "trouble" }, h("b", {}, "Unreachable: "), commands(row.reason)) : null;
}

// Only the peer of a phone sees its handshakes and its traffic.
const hasTunnel = (row) => (row.role === "phone" ? row.isOwn : !row.self && !row.isOut);

function inMesh(world, row, elapsed) {
  const isPhone = row.role === "phone";
  const handshake = row.handshake_age === null ? "none yet" : ago(row.handshake_age + elapsed);
  // Each field has a name, a text with one value on each line, and whether these can be copied.
  const sections = {
    Addresses: [
      ["DNS name", row.dnsName, true],
      ["IPv4", row.ipv4, true],
      ["IPv6", row.address, true],
      ["Subnets", row.shares.join("\n"), true],
    ],
    Connection: [
      ["Path", path(row)],
      ["Reason", isUnreached(row) ? null : row.reason],
      ["Tried", row.tried?.join("\n"), true],
      [["direct", "tcp"].includes(row.path) ? "Fallback relay" : "Relay", isPhone ? null : row.via.map((one) => one.name).join(", ")],
      ["Standby relay", row.warm?.name],
      ["Endpoints", row.endpoints.join("\n"), true],
      ["Last handshake", hasTunnel(row) && handshake],
      ["Traffic", hasTunnel(row) && `${bytes(row.received)} received, ${bytes(row.sent)} sent`],
    ],
    Details: [
      ["Owner", readable(row.owner)],
      ["Tags", readable(row.tags.join(", "))],
      ["Alias", row.alias && readable(row.alias)],
      ["Role", isPhone ? "device" : row.role + (row.leader ? ", leader" : "")],
      ["Version", row.version],
      ["Access ends", row.ends && dateAndTime(row.ends)],
      ...(isPhone ? deviceFields(row) : []),
      ["Services", row.services.map((one) => `${one.name} ${one.port}/${one.protocol}`).join("\n")],
      ["Node ID", isPhone ? null : row.node, true],
      ["WireGuard key", row.wireguard, true],
    ],
  };
  const parts = Object.entries(sections).flatMap(([title, fields]) => {
    const lines = fields.filter(([, value]) => value).flatMap(fieldLines);
    return lines.length ? [h("h3", {}, title + where(world, row)), h("dl", { class: title.toLowerCase() }, lines)] : [];
  });
  return h("div", {}, answered("Problems", healthParts, world, row), parts);
}

// A section with the member's own answers. A device has no daemon that could answer.
function answered(title, partsOf, world, row) {
  const parts = row.role === "phone" || row.isOut ? [] : partsOf(world, row);
  return parts.length ? [h("h3", {}, title + where(world, row)), h("div", { class: "asked" }, parts)] : [];
}

const where = (world, row) => (world.meshes.length > 1 ? ` in ${world.meshName(row.mesh)}` : "");

const fieldLines = ([name, value, isCopyable]) => [
  h("dt", {}, name),
  h(
    "dd",
    { class: isCopyable ? "mono" : null },
    value.split("\n").map((line) => h("div", {}, isCopyable ? copyable(line) : h("span", {}, commands(line)))),
  ),
];

const deviceFields = (row) => [
  ["Outdated", row.outdated.join("\n")],
  ["Spare peer", row.failover ? `${row.spare}, automatic` : row.spare],
  ["Internet", row.uses_exit && "through its peer"],
  ["Expires", neverExpires(row) ? !row.ends && "never" : dateAndTime(row.expires)],
];

// A chart of the traffic since the page was opened: received above the line, sent below.
function traffic(world, node) {
  if (!hasTunnel(node.first)) return null;
  const received = world.rates(node.id, "received");
  const sent = world.rates(node.id, "sent");
  const canvas = h("canvas", {
    class: "traffic",
    width: 680,
    height: 128,
    role: "img",
    "aria-label": "Traffic since the page was opened",
  });
  const last = (list) => bytes(list.at(-1) ?? 0);
  requestAnimationFrame(() => curve(canvas, received, sent));
  return h(
    "figure",
    {},
    canvas,
    h(
      "figcaption",
      {},
      h("span", { class: "received" }, `▲ ${last(received)}/s received`),
      h("span", { class: "sent" }, `▼ ${last(sent)}/s sent`),
    ),
  );
}

function curve(canvas, received, sent) {
  const context = canvas.getContext("2d");
  const style = getComputedStyle(canvas);
  const max = Math.max(1, ...received, ...sent);
  const middle = canvas.height / 2;
  context.strokeStyle = style.getPropertyValue("--faint");
  context.strokeRect(-1, middle, canvas.width + 2, 0);
  for (const [list, colour, up] of [
    [received, "--received", -1],
    [sent, "--sent", 1],
  ]) {
    const step = canvas.width / Math.max(1, Math.max(list.length, 24) - 1);
    const start = canvas.width - (list.length - 1) * step;
    context.beginPath();
    context.moveTo(start, middle);
    list.forEach((value, index) =>
      context.lineTo(start + index * step, middle + up * Math.sqrt(value / max) * (middle - 4)),
    );
    context.lineTo(canvas.width, middle);
    context.globalAlpha = 0.28;
    context.fillStyle = style.getPropertyValue(colour);
    context.fill();
    context.globalAlpha = 1;
    context.lineWidth = 2.5;
    context.strokeStyle = style.getPropertyValue(colour);
    context.stroke();
  }
}

function history(world, node) {
  const found = world.events.filter((event) => event.node === node.id).slice(0, HISTORY);
  if (!found.length) return null;
  return h("div", {}, h("h3", {}, "Events"), h("ol", { class: "timeline" }, eventEntries(world, found)));
}
