// The path between two nodes. For a path from this node, the daemon knows each step. Other paths can only be guessed
// from the members and their peers.

import { table } from "./lookups.js";
import { h } from "./words.js";

// Returns the ids of the nodes on the path, or null if there is none, and the elements that describe it.
export async function describePath(client, world, from, to) {
  const {
    ids,
    summary,
    steps = [],
    attempts = [],
  } = from === world.self?.id
    ? await traced(client, world, from, to)
    : { ids: pathBetween(world, from, to), summary: "Estimated from the member list" };
  const names = (ids ?? [from, to]).map((id) => world.nodes.get(id)?.name ?? "?");
  const items = steps.map((step) => h("li", {}, h("b", {}, step.to), h("small", {}, step.rule)));
  const parts = [
    h("b", {}, ids ? names.join(" → ") : `No path from ${names[0]} to ${names.at(-1)}`),
    h("small", {}, summary),
    items.length ? h("ol", {}, items) : null,
    attempts.length ? table(attempts, ["endpoint", "by", "result"]) : null,
  ];
  return { ids, parts: parts.filter(Boolean) };
}

async function traced(client, world, from, to) {
  const { address } = world.nodes.get(to).first;
  const { reached, problem, steps, endpoints } = await client.get(`/why?destination=${encodeURIComponent(address)}`);
  if (!reached) return { ids: null, summary: problem, steps, attempts: endpoints };
  const between = steps.slice(0, -1).flatMap((step) => world.members.find((node) => node.name === step.to)?.id ?? []);
  return { ids: [from, ...between, to], summary: "From the routes of this machine", steps };
}

// The path with the fewest tunnels. Peers of a mesh reach each other, and clients and phones the peers in their `via`.
function pathBetween(world, from, to) {
  const before = new Map([[from, null]]);
  const queue = [from];
  while (queue.length) {
    const at = queue.shift();
    if (at === to) break;
    for (const next of neighbours(world, at, to)) {
      if (!before.has(next)) {
        before.set(next, at);
        queue.push(next);
      }
    }
  }
  if (!before.has(to)) return null;
  const path = [];
  for (let at = to; at !== null; at = before.get(at)) path.unshift(at);
  return path;
}

function neighbours(world, id, to) {
  const node = world.nodes.get(id);
  const found = [];
  for (const [mesh, row] of node.rows) {
    if (row.role !== "peer") {
      found.push(...row.via.map((one) => one.node));
      continue;
    }
    for (const other of world.nodes.values()) {
      const otherRow = other.rows.get(mesh);
      if (!otherRow || otherRow.state === "pruned" || otherRow.state === "quarantined") continue;
      const reached = otherRow.role === "peer" || otherRow.via.some((one) => one.node === id);
      if (reached && (other.id === to || other.rows.size > 1 || otherRow.role === "peer")) found.push(other.id);
    }
  }
  return found.filter((other) => world.nodes.has(other));
}
