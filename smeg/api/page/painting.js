// Paints the picture: circles for meshes, lines for tunnels, shapes for nodes, their marks, and the chosen path.

import { drawLabels } from "./labels.js";
import { FILLED, inner, outline } from "./signs.js";

const PULSE = 2600; // milliseconds for which a node pulses after an event
const CHORDS = 40; // the most peers for which all tunnels are drawn

export function paint(graph) {
  const { context, canvas, camera } = graph;
  const ratio = devicePixelRatio || 1;
  context.setTransform(1, 0, 0, 1, 0, 0);
  context.clearRect(0, 0, canvas.width, canvas.height);
  const scale = camera.scale * ratio;
  context.setTransform(scale, 0, 0, scale, canvas.width / 2 - camera.x * scale, canvas.height / 2 - camera.y * scale);
  graph.pixel = 1 / camera.scale; // the size of a pixel of the screen in the coordinates of the layout
  for (const hub of graph.hubs) if (!hub.fillsCanvas) drawHub(graph, hub);
  (graph.small ? drawHops : drawTunnels)(graph);
  drawBridges(graph);
  drawNodes(graph);
  drawHighlightedPath(graph);
  context.setTransform(ratio, 0, 0, ratio, 0, 0);
  drawLabels(graph);
  const now = performance.now();
  for (const [id, since] of graph.pulsing) if (now - since > PULSE) graph.pulsing.delete(id);
  if (graph.pulsing.size && !graph.reducedMotion.matches) graph.draw();
}

function drawHub(graph, hub) {
  const { context } = graph;
  context.beginPath();
  context.arc(hub.x, hub.y, hub.radius, 0, 2 * Math.PI);
  const fill = context.createRadialGradient(hub.x, hub.y, hub.radius * 0.2, hub.x, hub.y, hub.radius);
  fill.addColorStop(0, graph.colour("hub-in"));
  fill.addColorStop(1, graph.colour("hub-out"));
  context.fillStyle = fill;
  context.fill();
  context.lineWidth = 1.4 * graph.pixel;
  context.strokeStyle = graph.colour(hub.distant ? "faint" : "hub-line");
  context.setLineDash(hub.distant ? [6 * graph.pixel, 5 * graph.pixel] : []);
  context.stroke();
  context.setLineDash([]);
}

function drawHops(graph) {
  // A device that is not connected has no hop. A thin line shows its peer.
  const idle = graph.nodes.filter((node) => node.marks.has("phone") && node.state !== "online");
  const toPeers = idle.map((node) => [node, { id: node.first.via[0].node }]);
  drawLines(graph, "faint", 0.7, toPeers);
  for (const relayed of [true, false]) {
    const ends = graph.hops.filter((hop) => hop.relayed === relayed).map((hop) => [{ id: hop.from }, { id: hop.to }]);
    graph.context.setLineDash(relayed ? [5 * graph.pixel, 5 * graph.pixel] : []);
    drawLines(graph, relayed ? "relayed" : "direct", 1.4, ends);
  }
}

function drawTunnels(graph) {
  const { context, positions } = graph;
  for (const hub of graph.hubs.filter((one) => !one.distant)) {
    const peers = hub.members.filter((member) => !member.client && !member.bridge && positions.has(member.id));
    if (peers.length > 1 && peers.length <= CHORDS) drawLines(graph, "chord", 1, pairs(peers));
  }
  const relayLines = new Path2D();
  for (const hub of graph.hubs) {
    for (const member of hub.members) {
      const [one, other] = [positions.get(member.id), positions.get(member.relay)];
      if (!member.client || !one || !other) continue;
      relayLines.moveTo(one.x, one.y);
      relayLines.lineTo(other.x, other.y);
    }
  }
  context.lineWidth = Math.min(1.6, 1.1 * graph.pixel);
  context.strokeStyle = graph.colour("link");
  context.stroke(relayLines);
}

function drawBridges(graph) {
  const { context, positions } = graph;
  context.lineWidth = 2.2 * Math.min(1.3, graph.pixel);
  context.strokeStyle = graph.colour("bridge-line");
  for (const hub of graph.hubs) {
    for (const member of hub.members.filter((one) => one.bridge)) drawSpoke(graph, positions.get(member.id), hub);
    if (!hub.distant) continue;
    context.setLineDash([7 * graph.pixel, 5 * graph.pixel]);
    const points = [...hub.bridges].map((id) => positions.get(id)).filter(Boolean);
    for (const point of points) drawSpoke(graph, point, hub);
    if (!points.length) drawSpoke(graph, edge(hub.from, hub), hub);
    context.setLineDash([]);
  }
}

function drawLines(graph, colour, width, ends) {
  const { context, positions } = graph;
  const path = new Path2D();
  for (const [one, other] of ends) {
    const [a, b] = [positions.get(one.id), positions.get(other.id)];
    if (!a || !b) continue;
    path.moveTo(a.x, a.y);
    path.lineTo(b.x, b.y);
  }
  context.lineWidth = width * graph.pixel;
  context.strokeStyle = graph.colour(colour);
  context.stroke(path);
}

// Draws a line from a bridge to the edge of a mesh.
function drawSpoke(graph, point, hub) {
  if (!point) return;
  const to = edge(hub, point);
  graph.context.beginPath();
  graph.context.moveTo(point.x, point.y);
  graph.context.lineTo(to.x, to.y);
  graph.context.stroke();
}

function drawNodes(graph) {
  const { context } = graph;
  const groups = new Map();
  for (const node of graph.nodes) {
    const point = graph.positions.get(node.id);
    if (!point) continue;
    const dim = graph.matching && !graph.matching.has(node.id);
    const key = `${node.state} ${dim ? "dim" : ""}`;
    if (!groups.has(key)) groups.set(key, { state: node.state, dim, shapes: new Path2D(), marks: new Path2D() });
    const group = groups.get(key);
    const kind = graph.kinds.get(node.id);
    const radius = graph.radiusOf(node);
    outline(group.shapes, kind, point.x, point.y, radius);
    inner(group.marks, node.state, point.x, point.y, kind === "phone" ? 0.65 * radius : radius);
  }
  const ground = graph.colour("ground");
  const filledFirst = [...groups.values()].sort((one, other) => FILLED.has(other.state) - FILLED.has(one.state));
  for (const { state, dim, shapes, marks } of filledFirst) {
    const colour = graph.colour(state);
    context.globalAlpha = dim ? 0.14 : 1;
    const far = graph.dense && graph.pixel > 1.1;
    context.fillStyle = FILLED.has(state) || far ? colour : ground;
    context.fill(shapes);
    context.lineWidth = graph.dense ? 1.3 : 2;
    context.strokeStyle = FILLED.has(state) || far ? ground : colour;
    if (!FILLED.has(state) || !graph.dense) context.stroke(shapes);
    context.strokeStyle = far ? ground : colour;
    context.stroke(marks);
  }
  context.globalAlpha = 1;
  for (const node of graph.nodes) drawMarks(graph, node);
}

function drawMarks(graph, node) {
  const point = graph.positions.get(node.id);
  if (!point) return;
  const { context } = graph;
  const radius = graph.radiusOf(node);
  const strong = Math.max(2, 2.2 * graph.pixel);
  if (node.marks.has("self")) drawRing(graph, point, radius + 1.6 * strong, graph.colour("self"), strong);
  if (node.marks.has("leader")) drawStar(graph, point, radius);
  if (node.id === graph.chosen) drawRing(graph, point, radius + 3.4 * strong, graph.colour("strong"), strong);
  else if (node.id === graph.hovered) drawRing(graph, point, radius + 3 * strong, graph.colour("dim"), strong * 0.7);
  const since = graph.pulsing.get(node.id);
  if (since === undefined) return;
  const progress = Math.min(1, (performance.now() - since) / PULSE);
  context.globalAlpha = 1 - progress;
  drawRing(graph, point, radius + (6 + 30 * progress) * graph.pixel, graph.colour(node.state), 3 * graph.pixel);
  context.globalAlpha = 1;
}

function drawRing(graph, point, radius, colour, width) {
  const { context } = graph;
  context.beginPath();
  context.arc(point.x, point.y, radius, 0, 2 * Math.PI);
  context.lineWidth = width;
  context.strokeStyle = colour;
  context.stroke();
}

// Draws the leader's star beside its node. A client may be right above it.
function drawStar(graph, point, radius) {
  const { context } = graph;
  const size = Math.max(radius * 0.85, 6.5 * graph.pixel);
  const [x, y] = [point.x - radius - size * 0.7, point.y - radius - size * 0.3];
  context.beginPath();
  for (let corner = 0; corner < 10; corner++) {
    const angle = -Math.PI / 2 + (corner * Math.PI) / 5;
    const length = corner % 2 ? size * 0.45 : size;
    context.lineTo(x + length * Math.cos(angle), y + length * Math.sin(angle));
  }
  context.closePath();
  context.fillStyle = graph.colour("leader");
  context.fill();
  context.lineWidth = 1.2 * graph.pixel;
  context.strokeStyle = graph.colour("ground");
  context.stroke();
}

function drawHighlightedPath(graph) {
  const { context } = graph;
  const points = graph.highlightedPath.map((id) => graph.positions.get(id)).filter(Boolean);
  if (points.length < 2) return;
  context.lineJoin = "round";
  for (const [width, colour] of [
    [7, "ground"],
    [3.5, "path"],
  ]) {
    context.beginPath();
    points.forEach((point, index) => (index ? context.lineTo(point.x, point.y) : context.moveTo(point.x, point.y)));
    context.lineWidth = width * graph.pixel;
    context.strokeStyle = graph.colour(colour);
    context.stroke();
  }
  context.fillStyle = graph.colour("path");
  for (let index = 1; index < points.length; index++) drawArrow(graph, points[index - 1], points[index]);
}

function drawArrow(graph, from, to) {
  const { context } = graph;
  const angle = Math.atan2(to.y - from.y, to.x - from.x);
  const [x, y] = [from.x * 0.4 + to.x * 0.6, from.y * 0.4 + to.y * 0.6];
  const size = 10 * graph.pixel;
  context.beginPath();
  context.moveTo(x + size * Math.cos(angle), y + size * Math.sin(angle));
  context.lineTo(x + size * Math.cos(angle + 2.5), y + size * Math.sin(angle + 2.5));
  context.lineTo(x + size * Math.cos(angle - 2.5), y + size * Math.sin(angle - 2.5));
  context.fill();
}

function* pairs(list) {
  for (let one = 0; one < list.length; one++) {
    for (let other = one + 1; other < list.length; other++) yield [list[one], list[other]];
  }
}

// The point on a hub's edge that is nearest to a point.
function edge(hub, point) {
  const angle = Math.atan2(point.y - hub.y, point.x - hub.x);
  return { x: hub.x + hub.radius * Math.cos(angle), y: hub.y + hub.radius * Math.sin(angle) };
}
