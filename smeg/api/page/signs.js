// The states of machines. Lists show a dot beside the state's name. On the map, the shape shows the kind of a node, and
// the filling and a mark show its state, so that colours are not needed.

import { h } from "./words.js";

export const STATES = {
  online: "The machine is up.",
  unreachable: "Its daemon is running, but packets from this machine do not reach it.",
  "daemon-down": "The machine is up, but smeg-node is not running there.",
  offline: "The machine does not respond.",
  quarantined: "It gets no traffic until an admin decides.",
  unknown: "This machine has not heard from any member since it started.",
  "never-connected": "It has not connected yet.",
  disabled: "It cannot connect until you enable it.",
  expired: "Its access has expired. After an extension, it reconnects by itself.",
};

// In the other states, a phone has the state of its peer.
const PHONE_STATES = {
  online: "A device counts as online until about ten minutes after its last handshake.",
  offline: "It is not connected, or its peer is offline.",
  unknown: "Only its peer knows whether it is connected.",
  "never-connected": STATES["never-connected"],
  disabled: STATES.disabled,
  expired: STATES.expired,
};

export const meaningOf = (node) =>
  node.marks.has("phone") ? (PHONE_STATES[node.state] ?? "This is the status of its peer.") : STATES[node.state];

export const dot = (state) => h("i", { class: `dot ${state}`, "aria-hidden": "true" });

// The kinds of nodes on the map, with their names in its legend.
export const KINDS = {
  peer: "peer",
  client: "client",
  phone: "device",
  bridge: "bridge",
  exit: "exit node",
  sharing: "subnet router",
};

export function kindOf(node) {
  return ["bridge", "exit", "sharing"].find((mark) => node.marks.has(mark)) ?? node.first.role;
}

// Adds the outline of a node of this kind to a path.
export function outline(path, kind, x, y, radius) {
  switch (kind) {
    case "bridge":
      return polygon(path, x, y, radius * 1.25, 6, 0);
    case "exit":
      return polygon(path, x, y, radius * 1.4, 3, -Math.PI / 2);
    case "client":
      return polygon(path, x, y, radius * 1.1, 4, 0);
    case "sharing":
      return polygon(path, x, y, radius * 1.3, 4, Math.PI / 4);
    case "phone":
      return phone(path, x, y, radius * 0.8, radius * 1.35);
    default:
      path.moveTo(x + radius, y);
      path.arc(x, y, radius, 0, 2 * Math.PI);
      path.closePath();
  }
}

// Round corners and a notch tell it from the box that a font shows for a missing character.
function phone(path, x, y, halfWidth, halfHeight) {
  const [left, right, top, bottom] = [x - halfWidth, x + halfWidth, y - halfHeight, y + halfHeight];
  const corner = 0.6 * halfWidth;
  path.moveTo(left + corner, top);
  path.lineTo(right - corner, top);
  path.quadraticCurveTo(right, top, right, top + corner);
  path.lineTo(right, bottom - corner);
  path.quadraticCurveTo(right, bottom, right - corner, bottom);
  path.lineTo(left + corner, bottom);
  path.quadraticCurveTo(left, bottom, left, bottom - corner);
  path.lineTo(left, top + corner);
  path.quadraticCurveTo(left, top, left + corner, top);
  path.closePath();
  path.moveTo(left + corner, top + corner / 2);
  path.lineTo(right - corner, top + corner / 2);
}

function polygon(path, x, y, radius, corners, first) {
  for (let corner = 0; corner < corners; corner++) {
    const angle = first + (corner * 2 * Math.PI) / corners;
    const at = [x + radius * Math.cos(angle), y + radius * Math.sin(angle)];
    if (corner) path.lineTo(...at);
    else path.moveTo(...at);
  }
  path.closePath();
}

// Adds the mark of a state: a horizontal bar for daemon-down, a cross for offline, a vertical bar for quarantined, a
// stroke through the whole sign for unreachable, a dot for never-connected, and two bars for disabled or expired.
export function inner(path, state, x, y, radius) {
  const r = radius * 0.5;
  if (state === "offline") {
    path.moveTo(x - r, y - r);
    path.lineTo(x + r, y + r);
    path.moveTo(x + r, y - r);
    path.lineTo(x - r, y + r);
  } else if (state === "quarantined") {
    path.moveTo(x, y - r);
    path.lineTo(x, y + r);
  } else if (state === "daemon-down") {
    path.moveTo(x - r, y);
    path.lineTo(x + r, y);
  } else if (state === "unreachable") {
    path.moveTo(x - 2.4 * r, y + 2.4 * r);
    path.lineTo(x + 2.4 * r, y - 2.4 * r);
  } else if (state === "never-connected") {
    path.moveTo(x, y - r / 3);
    path.lineTo(x, y + r / 3);
  } else if (state === "disabled" || state === "expired") {
    for (const height of [y - r * 0.6, y + r * 0.6]) {
      path.moveTo(x - r, height);
      path.lineTo(x + r, height);
    }
  }
}

export const FILLED = new Set(["online"]);

// The same sign as a small SVG element, for the legend.
export function glyph(kind, state, size = 16) {
  const space = "http://www.w3.org/2000/svg";
  const svg = document.createElementNS(space, "svg");
  svg.setAttribute("viewBox", "-10 -10 20 20");
  svg.setAttribute("width", size);
  svg.setAttribute("height", size);
  svg.setAttribute("aria-hidden", "true");
  svg.setAttribute("class", `sign ${state}`);
  for (const [shape, draw] of [
    ["shape", outline],
    ["mark", inner],
  ]) {
    const recorded = recorder();
    draw(recorded, shape === "shape" ? kind : state, 0, 0, 6);
    const path = document.createElementNS(space, "path");
    path.setAttribute("d", recorded.text());
    path.setAttribute("class", shape);
    svg.append(path);
  }
  return svg;
}

function recorder() {
  const commands = [];
  return {
    moveTo: (x, y) => commands.push(`M${x} ${y}`),
    lineTo: (x, y) => commands.push(`L${x} ${y}`),
    arc: (x, y, r) => commands.push(`A${r} ${r} 0 1 1 ${x - r} ${y}A${r} ${r} 0 1 1 ${x + r} ${y}`),
    quadraticCurveTo: (...numbers) => commands.push(`Q${numbers.join(" ")}`),
    closePath: () => commands.push("Z"),
    text: () => commands.join(""),
  };
}
