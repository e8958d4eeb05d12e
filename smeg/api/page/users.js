// Who uses an exit node or a subnet, and so would lose it, as the API finds and words it. `row` is the row of the exit
// node or the subnet router.

import { readable } from "./names.js";
import { usersPath } from "./questions.js";

const MIN_AGE = 4; // seconds after which the tab "Routes" asks again
const MAX_AGE = 60; // the same in a large mesh, because each member is asked

// The users of an exit node in a few words.
export function exitUsersInWords(world, row) {
  const maxAge = Math.min(MAX_AGE, Math.max(MIN_AGE, world.members.length / 2));
  const answer = world.answers.recent(usersPath(row, [["exit", true]]), maxAge, { inBackground: true });
  if (!answer) return "asking…";
  return answer.error ? `unknown: ${answer.error.message}` : (answer.value.usages[0]?.summary ?? "nobody now");
}

async function losses(client, row, query) {
  const { usages } = await client.get(usersPath(row, query));
  return usages.map(({ loss }) => readable(loss));
}

// Sentences on who loses what if the member may no longer be an `exit` node, or share `prefixes`.
export const lossesOf = (client, world, row, { exit = false, prefixes = [] }) =>
  losses(client, row, [["exit", exit], ...prefixes.map((prefix) => ["prefixes", prefix])]);

// The same for this machine in all its meshes, if it stops being an exit node.
export const ownExitLosses = (client, world) => inOwnMeshes(client, world, [["exit", true]]);

// The same if it stops sharing `network`. Unlike a revocation, that leaves the shared subnets within it.
export const ownSubnetLosses = (client, world, network) => inOwnMeshes(client, world, [["subnet", network]]);

async function inOwnMeshes(client, world, query) {
  const rows = world.ownRows;
  const inMesh = (row, sentence) => (rows.length > 1 ? `${readable(world.meshName(row.mesh))}: ${sentence}` : sentence);
  const lists = await Promise.all(rows.map((row) => losses(client, row, query)));
  return rows.flatMap((row, at) => lists[at].map((sentence) => inMesh(row, sentence)));
}
