// Who uses an exit node or a subnet, and so would lose it. `row` is the row of the exit node or the subnet router.
//
// Its connection log has all who send packets, also members that cannot be asked. The members' reports and the
// devices' configurations add those who are idle. Whoever neither source covers is named as unknown.

import { readable } from "./names.js";
import { contains } from "./prefixes.js";
import { connectionsPath, MAX_ASKED_UNBIDDEN, obstacle, reportPath, silence } from "./questions.js";
import { age, collator, count } from "./words.js";

const RECENT = 600; // seconds for which a packet to the internet counts as use
const MAX_AGE = 60; // seconds after which the tab "Routes" asks again
const MAX_NAMES = 12;
const ANY_SUBNET = "::/0"; // as a permission, also for IPv4

const rowsIn = (world, mesh) => [...world.nodes.values()].flatMap((node) => node.rows.get(mesh) ?? []);
const networksOf = (share) => [share.network, share.range].filter(Boolean);
const isIn = (networks, inner) => networks.some((network) => contains(network, inner));

function listed(names) {
  const sorted = [...new Set(names.map(readable))].sort(collator.compare);
  const more = sorted.length > MAX_NAMES ? ` and ${count(sorted.length - MAX_NAMES)} more` : "";
  return sorted.slice(0, MAX_NAMES).join(", ") + more;
}

const otherMembers = (world, row) =>
  rowsIn(world, row.mesh).filter((one) => one.role !== "phone" && !one.isOut && one.node !== row.node);

function exitQuestions(world, row) {
  const members = otherMembers(world, row);
  const asked = members.filter((one) => one.self || members.length < MAX_ASKED_UNBIDDEN);
  const reports = asked.filter((one) => !obstacle(world, one)).map((one) => reportPath(one));
  return obstacle(world, row) ? reports : [connectionsPath(row), ...reports];
}

// The rows of the last log that may have passed, or else why there is no log.
function logOf(world, row) {
  const answer = world.answers.last(connectionsPath(row));
  const gap = obstacle(world, row) ?? (answer ? silence(row, answer) : `${readable(row.name)} has not answered yet`);
  if (gap) return { gap, passed: [], incomplete: [] };
  const { connections, covers, incomplete } = answer.value;
  const passed = connections.filter(({ result }) => result === "allowed" || result === "unknown");
  return { covers, incomplete, passed };
}

// The names of the exit nodes that a member reports to use. Undefined if it has not answered.
const exitsOf = (world, member) => world.answers.last(reportPath(member))?.value?.exit?.used;

// The machines that are set to use an exit node, also through their peer or through another exit node.
function dependents(world, row) {
  const uses = (one, upstream) =>
    one.role === "phone"
      ? one.uses_exit && one.peer === upstream.node && !one.disabled
      : exitsOf(world, one)?.includes(upstream.name);
  const rows = rowsIn(world, row.mesh);
  const found = new Set([row]);
  // The loop also visits what it adds.
  for (const upstream of found) for (const one of rows) if (uses(one, upstream)) found.add(one);
  return [...found].filter((one) => one.node !== row.node);
}

function exitUsers(world, row) {
  const { gap, passed, incomplete } = logOf(world, row);
  const senders = passed.filter((one) => one.to === "internet" && one.age <= RECENT).map((one) => one.from);
  const silent = otherMembers(world, row).filter((one) => !exitsOf(world, one));
  const users = [...senders, ...dependents(world, row).map((one) => one.name)];
  return { gap, users, uncovered: [...incomplete, ...silent.map((one) => one.name)] };
}

// `sentence`, and another on those of the `uncovered` machines that are not known to be `users`.
function withUnknown(sentence, users, uncovered) {
  const known = new Set(users.map(readable));
  const unknown = listed(uncovered.filter((name) => !known.has(readable(name))));
  return unknown ? `${sentence} Whether ${unknown} would lose it is unknown.` : sentence;
}

// The users of an exit node in a few words, from answers that are at most about a minute old.
export function exitUsersInWords(world, row) {
  for (const path of exitQuestions(world, row)) world.answers.recent(path, MAX_AGE, { inBackground: true });
  const { gap, users } = exitUsers(world, row);
  const names = listed(users);
  if (gap) return names ? `${names}; others unknown` : `unknown: ${gap}`;
  return names || "nobody now";
}

// Sentences on who loses what if the member may no longer be an `exit` node, or share `prefixes`. Asks anew.
export async function lossesOf(client, world, row, { exit = false, prefixes = [] }) {
  const exitLosses = exit && row.exit ? [await exitLoss(world, row)] : [];
  const isRevoked = (network) => prefixes.includes(ANY_SUBNET) || isIn(prefixes, network);
  const isLost = (share) => networksOf(share).some(isRevoked);
  return [...exitLosses, ...(prefixes.length ? await subnetLosses(client, world, row, isLost) : [])];
}

// The same for this machine in all its meshes, if it stops being an exit node.
export const ownExitLosses = (client, world) =>
  inOwnMeshes(world, (row) => lossesOf(client, world, row, { exit: true }));

// The same if it stops sharing `network`. Unlike a revocation, that leaves the shared subnets within it.
export const ownSubnetLosses = (client, world, network) =>
  inOwnMeshes(world, (row) => subnetLosses(client, world, row, (share) => share.network === network));

async function inOwnMeshes(world, losses) {
  const rows = world.ownRows;
  const inMesh = (row, sentence) => (rows.length > 1 ? `${readable(world.meshName(row.mesh))}: ${sentence}` : sentence);
  const lists = await Promise.all(rows.map(losses));
  return rows.flatMap((row, at) => lists[at].map((sentence) => inMesh(row, sentence)));
}

async function exitLoss(world, row) {
  await Promise.all(exitQuestions(world, row).map((path) => world.answers.ask(path)));
  const { gap, users, uncovered } = exitUsers(world, row);
  const [name, names] = [readable(row.name), listed(users)];
  const loss = `${names} would lose internet access through ${name}.`;
  if (gap) return names ? `${loss} Whether others use it is unknown: ${gap}.` : `Who uses ${name} is unknown: ${gap}.`;
  return withUnknown(names ? loss : `No user of the exit node ${name} was found.`, users, uncovered);
}

async function subnetLosses(client, world, row, isLost) {
  const { shares } = await client.get("/shares");
  const inMesh = shares.filter((share) => share.mesh === world.meshName(row.mesh));
  const lost = inMesh.filter((share) => share.node === row.node && isLost(share));
  if (lost.length && !obstacle(world, row)) await world.answers.ask(connectionsPath(row));
  const { gap, passed, covers, incomplete } = logOf(world, row);
  return lost.map((share) => {
    if (gap) return `Who uses ${share.network} is unknown: ${gap}.`;
    const users = passed.filter((one) => isIn(networksOf(share), one.to)).map((one) => one.from);
    const through = `${share.network} through ${readable(row.name)}`;
    const unused = `No connection to ${through} was recorded in the last ${age(Math.max(1, covers))}.`;
    return withUnknown(users.length ? `${listed(users)} would lose ${through}.` : unused, users, incomplete);
  });
}
