// The details of one node: its names and keys, the path to it, its traffic and its events. Also the list of all events.

import { copyText } from "./clipboard.js";
import { readable } from "./names.js";
import { glyph, kindOf, meaningOf } from "./signs.js";
import { age, bytes, clock, h, neverExpires, path, stateWord, statusWords } from "./words.js";

const HISTORY = 12; // the most events of one node that are shown
const SHORT = 12; // characters of an id that are shown if there is no name

export function showDetail(container, world, id, { actions }) {
  const node = world.nodes.get(id);
  const focused = [...container.querySelectorAll("button")].indexOf(document.activeElement);
  if (container.dataset.node !== id) container.scrollTop = 0;
  container.dataset.node = id;
  const elapsed = (Date.now() - world.fetched) / 1000;
  const marks = [...node.marks].map((mark) =>
    h("span", { class: `mark ${mark}` }, mark === "self" ? "this machine" : mark),
  );
  const status = statusWords([...node.rows.values()].find((row) => row.status === node.state));
  const parts = [
    h(
      "header",
      {},
      glyph(kindOf(node), node.state, 34),
      h(
        "div",
        {},
        h("h2", {}, node.name),
        h("p", {}, h("span", { class: `state ${node.state}` }, status)),
        h("p", {}, meaningOf(node)),
      ),
    ),
    unreachedReason(node),
    h("p", { class: "buttons" }, actions(node)),
    marks.length ? h("p", { class: "marks" }, marks) : null,
    node.first.description ? h("p", { class: "description" }, node.first.description) : null,
  ];
  for (const [mesh, row] of node.rows) parts.push(inMesh(world, node, mesh, row, elapsed));
  parts.push(traffic(world, node), history(world, node));
  container.replaceChildren(...parts.filter(Boolean));
  // The details are replaced every few seconds. The focused button must stay focused.
  if (focused >= 0) container.querySelectorAll("button")[focused]?.focus();
}

const isUnreached = (row) => row.path === "none" || row.condition === "unreachable";

// Why this node does not reach the selected one.
function unreachedReason(node) {
  const row = [...node.rows.values()].find((one) => isUnreached(one) && one.reason);
  return row ? h("p", { class: "trouble" }, h("b", {}, "Not reached: "), row.reason) : null;
}

// Only the peer of a phone sees its handshakes and its traffic.
const hasTunnel = (row) => (row.role === "phone" ? row.isOwn : !row.self);

function inMesh(world, node, mesh, row, elapsed) {
  const isPhone = row.role === "phone";
  const handshake = row.handshake_age === null ? "none yet" : `${age(row.handshake_age + elapsed)} ago`;
  const fields = [
    ["Address", row.address, true],
    ["IPv4 address", row.ipv4, true],
    ["Shares", row.shares.join("\n"), true],
    ["Also called", row.alias],
    ["Path", path(row)],
    ["Because", isUnreached(row) ? null : row.reason],
    ["Tried", row.tried?.join("\n"), true],
    ["Role", row.role],
    ["Version", row.version],
    ["Tags", readable(row.tags.join(", "))],
    ["Relay", isPhone ? null : row.via.map((one) => one.name).join(", ")],
    ...(isPhone ? deviceFields(row) : []),
    ["Next relay", row.warm?.name],
    ["Endpoints", row.endpoints.join("\n"), true],
    ["Last handshake", hasTunnel(row) && handshake],
    ["Received, sent", hasTunnel(row) && `${bytes(row.received)}, ${bytes(row.sent)}`],
    ["Services", row.services.map((one) => `${one.name} ${one.protocol}/${one.port}`).join("\n")],
    ["Node id", isPhone ? null : row.node, true],
    ["WireGuard key", row.wireguard, true],
  ];
  const lines = fields
    .filter(([, value]) => value)
    .flatMap(([name, value, isCopyable]) => [
      h("dt", { class: isCopyable ? "mono" : null }, name),
      h(
        "dd",
        { class: isCopyable ? "mono" : null },
        value
          .split("\n")
          .map((line) => h("div", {}, h("span", { title: line }, line), isCopyable ? copyButton(line) : null)),
      ),
    ]);
  return h("div", {}, world.meshes.length > 1 ? h("h3", {}, `In ${world.meshName(mesh)}`) : null, h("dl", {}, lines));
}

function deviceFields(row) {
  const expires = new Date(1000 * row.expires);
  return [
    ["Needs a new file", row.outdated.join("\n")],
    ["Spare peer", row.spare],
    ["Internet", row.uses_exit && "by way of its peer"],
    ["Expires", neverExpires(row) ? "never" : expires.toLocaleString("en-GB")],
  ];
}

function copyButton(text) {
  return h(
    "button",
    {
      class: "copy",
      type: "button",
      title: "Copy",
      "aria-label": `Copy ${text}`,
      onclick: () => copyText(text),
    },
    h("span", { class: "copies" }),
  );
}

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
  return h(
    "div",
    {},
    h("h3", {}, "Events"),
    h(
      "ol",
      { class: "history" },
      found.map((event) =>
        h(
          "li",
          {},
          h("time", {}, clock(event.time)),
          h("span", { class: `kind ${event.kind}` }, stateWord(event.kind)),
          " ",
          event.text,
        ),
      ),
    ),
  );
}

export function showEvents(container, events, choose) {
  const rows = events.slice(0, 120).map((event) => {
    const name = readable(event.name) || event.node.slice(0, SHORT);
    const who = event.node ? h("button", { class: "plain", type: "button", onclick: () => choose(event.node) }, name) : name;
    return h(
      "li",
      {},
      h("time", {}, clock(event.time)),
      h("span", { class: `kind ${event.kind}` }, stateWord(event.kind)),
      h("span", {}, who, " ", event.text),
    );
  });
  container.replaceChildren(...(rows.length ? rows : [h("li", { class: "hint" }, "No events yet.")]));
}
