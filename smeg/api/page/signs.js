// The signs for nodes: the shape shows the kind, and the filling and a mark the state. So colours are not needed.

export const STATES = {
  online: "works as expected",
  unreachable: "smeg-node runs there, but packets from this node do not arrive",
  "daemon-down": "smeg-node is not running there, but its host is up",
  offline: "does not answer, so it gets no traffic",
  quarantined: "gets no traffic until an admin decides",
  unknown: "this node has heard from no member since its start",
  "never-connected": "has not connected yet",
  disabled: "may not connect until it is enabled",
};

// In the other states, a phone has the state of its peer.
const PHONE_STATES = {
  online: "is connected to its peer",
  offline: "is not connected, or its peer is offline",
  unknown: "only its peer knows whether it is connected",
  "never-connected": STATES["never-connected"],
  disabled: STATES.disabled,
};

export const meaningOf = (node) =>
  node.marks.has("phone") ? (PHONE_STATES[node.state] ?? "this is the state of its peer") : STATES[node.state];

export const KINDS = ["peer", "client", "phone", "bridge", "exit", "sharing"];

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
      return rectangle(path, x, y, radius * 0.68, radius * 1.1);
    default:
      path.moveTo(x + radius, y);
      path.arc(x, y, radius, 0, 2 * Math.PI);
      path.closePath();
  }
}

function rectangle(path, x, y, halfWidth, halfHeight) {
  path.moveTo(x - halfWidth, y - halfHeight);
  path.lineTo(x + halfWidth, y - halfHeight);
  path.lineTo(x + halfWidth, y + halfHeight);
  path.lineTo(x - halfWidth, y + halfHeight);
  path.closePath();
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
// stroke through the whole sign for unreachable, a dot for never-connected, and two bars for disabled.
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
  } else if (state === "disabled") {
    for (const height of [y - r * 0.6, y + r * 0.6]) {
      path.moveTo(x - r, height);
      path.lineTo(x + r, height);
    }
  }
}

export const FILLED = new Set(["online"]);

// The same sign as a small SVG element for the page.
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
    closePath: () => commands.push("Z"),
    text: () => commands.join(""),
  };
}
