// Places the names in the picture, the most important first, so that they cover neither nodes nor other names.

import { count } from "./words.js";

export function drawLabels(graph) {
  const { context, camera } = graph;
  const occupied = graph.nodes.length > 600 ? [] : graph.nodes.map((node) => box(graph, node)).filter(Boolean);
  const font = getComputedStyle(document.body).fontFamily;
  context.textAlign = "center";
  context.lineJoin = "round";
  for (const hub of graph.hubs) {
    const at = graph.screen(hub);
    const size = hub.distant ? 13 : Math.min(30, Math.max(15, hub.radius * camera.scale * 0.15));
    write(graph, occupied, hub.name, at.x, at.y, `650 ${size}px ${font}`, graph.colour("strong"), size);
    const subtitle = hub.distant ? "beyond" : `${count(hub.online)} of ${count(hub.count)} online`;
    write(graph, occupied, subtitle, at.x, at.y + size * 0.45 + 11, `12px ${font}`, graph.colour("dim"), 12);
  }
  const priority = (node) =>
    (node.id === graph.chosen || node.id === graph.hovered ? 8 : 0) +
    (graph.highlightedPath.includes(node.id) ? 6 : 0) +
    (node.marks.has("self") ? 5 : 0) +
    (node.marks.has("leader") ? 4 : 0) +
    (node.marks.has("bridge") ? 3 : 0) +
    (node.marks.has("exit") || node.marks.has("sharing") ? 2 : 0) +
    (node.state === "online" ? 0 : 1);
  const shown = graph.nodes
    .map((node) => ({ node, weight: priority(node) }))
    .filter(
      ({ weight, node }) =>
        weight > 1 || (graph.radius * camera.scale > (graph.dense ? 9 : 4) && isVisible(graph, node)),
    )
    .sort((one, other) => other.weight - one.weight)
    .slice(0, 400);
  for (const { node, weight } of shown) {
    const point = graph.positions.get(node.id);
    if (!point || (graph.matching && !graph.matching.has(node.id) && weight < 6)) continue;
    const at = graph.screen(point);
    const colour = graph.colour(weight >= 4 ? "strong" : "text");
    const distance = graph.radiusOf(node) * camera.scale + (node.marks.has("self") ? 5 : 2);
    context.font = `${weight >= 4 ? 600 : 400} 12px ${font}`;
    writeBeside(graph, occupied, node.name, at, distance, colour, weight >= 5);
  }
  context.font = `11px ${font}`;
  for (const { node } of shown) writeAddresses(graph, occupied, node);
}

// Writes the networks that a node shares and its IPv4 address beside it, if the names have left room.
function writeAddresses(graph, occupied, node) {
  const { shares, ipv4 } = node.first;
  const point = graph.positions.get(node.id);
  if (!point || (graph.matching && !graph.matching.has(node.id))) return;
  const networks = shares.length > 1 ? `${shares[0]} +${shares.length - 1}` : shares[0];
  const distance = graph.radiusOf(node) * graph.camera.scale + 6;
  for (const text of [networks, ipv4].filter(Boolean))
    writeBeside(graph, occupied, text, graph.screen(point), distance, graph.colour("dim"), false);
}

// Writes a name below, above, right or left of a node, wherever there is room.
function writeBeside(graph, occupied, text, at, distance, colour, always) {
  const { context } = graph;
  const half = context.measureText(text).width / 2 + 2;
  const points = [
    [0, distance + 12],
    [0, -distance - 5],
    [distance + half + 1, 4],
    [-distance - half - 1, 4],
  ];
  const isInside = (x) => x - half >= 0 && x + half <= graph.canvas.clientWidth;
  const free = points.find(
    ([x, y]) => isInside(at.x + x) && isFree(occupied, [at.x + x - half, at.y + y - 11, at.x + x + half, at.y + y + 3]),
  );
  if (!free && !always) return;
  const [x, y] = free ?? points[0];
  write(graph, occupied, text, at.x + x, at.y + y, context.font, colour, 11);
}

function box(graph, node) {
  const point = graph.positions.get(node.id);
  if (!point) return null;
  const at = graph.screen(point);
  const half = graph.radiusOf(node) * graph.camera.scale;
  const star = node.marks.has("leader") ? 1.4 * half : 0;
  return [at.x - half - star, at.y - half - star, at.x + half, at.y + half];
}

function isVisible(graph, node) {
  const point = graph.positions.get(node.id);
  if (!point) return false;
  const at = graph.screen(point);
  return at.x > -40 && at.y > -20 && at.x < graph.canvas.clientWidth + 40 && at.y < graph.canvas.clientHeight + 20;
}

function write(graph, occupied, text, x, y, font, colour, size) {
  const { context } = graph;
  context.font = font;
  const half = context.measureText(text).width / 2 + 3;
  occupied.push([x - half, y - size, x + half, y + 4]);
  context.lineWidth = 4;
  context.strokeStyle = graph.colour("ground");
  context.strokeText(text, x, y);
  context.fillStyle = colour;
  context.fillText(text, x, y);
}

const isFree = (occupied, box) =>
  occupied.every((one) => box[2] < one[0] || box[0] > one[2] || box[3] < one[1] || box[1] > one[3]);
