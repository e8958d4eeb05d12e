// Who uses an exit node or a subnet, and so would lose it. `row` is the row of the exit node or the subnet router.
//
// Its connection log has all who send packets, also members that cannot be asked. The members' reports and the
// devices' configurations add those who are idle.

import { readable } from "./names.js";
import { contains } from "./prefixes.js";
import { connectionsPath, MAX_ASKED_UNBIDDEN, obstacle, reportPath, silence } from "./questions.js";
import { age, collator, count } from "./words.js";

const RECENT = 600; // seconds for which a packet to the internet counts as use
const MAX_AGE = 60; // seconds after which the tab "Routes" asks again
const MAX_NAMES = 12;
const ANY_SUBNET = "::/0"; // as a permission, also for IPv4

const rowsIn = (world, mesh) => [...world.nodes.values()].flatMap((node) => node.rows.get(mesh) ?? []);

function listed(names) {
  const sorted = [...new Set(names.map(readable))].sort(collator.compare);
  const more = sorted.length > MAX_NAMES ? ` and ${count(sorted.length - MAX_NAMES)} more` : "";
  return sorted.slice(0, MAX_NAMES).join(", ") + more;
}

function exitQuestions(world, row) {
  const members = rowsIn(world, row.mesh).filter((one) => one.role !== "phone" && one !== row);
  const asked = members.filter((one) => one.self || members.length < MAX_ASKED_UNBIDDEN);
  const reports = asked.filter((one) => !obstacle(world, one)).map((one) => reportPath(one));
  return obstacle(world, row) ? reports : [connectionsPath(row), ...reports];
}

// The rows of the last log that may have passed, or else why there is no log.
function logOf(world, row) {
  const answer = world.answers.last(connectionsPath(row));
  const gap = obstacle(world, row) ?? (answer ? silence(row, answer) : `${readable(row.name)} has not answered yet`);
  if (gap) return { gap, passed: [] };
  const { connections, covers } = answer.value;
  return { covers, passed: connections.filter(({ result }) => result === "allowed" || result === "unknown") };
}

function exitUsers(world, row) {
  const { gap, passed } = logOf(world, row);
  const senders = passed.filter((one) => one.to === "internet" && one.age <= RECENT).map((one) => one.from);
  const isSetToUse = (one) =>
    one.role === "phone"
      ? one.uses_exit && one.peer === row.node && !one.disabled
      : world.answers.last(reportPath(one))?.value?.exit?.used.includes(row.name);
  const idle = rowsIn(world, row.mesh).filter(isSetToUse);
  return { gap, names: listed([...senders, ...idle.map((one) => one.name)]) };
}

// The users of an exit node in a few words, from answers that are at most about a minute old.
export function exitUsersInWords(world, row) {
  for (const path of exitQuestions(world, row)) world.answers.recent(path, MAX_AGE, { inBackground: true });
  const { gap, names } = exitUsers(world, row);
  if (gap) return names ? `${names}; others unknown` : `unknown: ${gap}`;
  return names || "nobody now";
}

// Sentences on who loses what if the member may no longer be an `exit` node, or share `prefixes`. Asks anew.
export async function lossesOf(client, world, row, { exit = false, prefixes = [] }) {
  const exitLosses = exit && row.exit ? [await exitLoss(world, row)] : [];
  return [...exitLosses, ...(prefixes.length ? await subnetLosses(client, world, row, prefixes) : [])];
}

async function exitLoss(world, row) {
  await Promise.all(exitQuestions(world, row).map((path) => world.answers.ask(path)));
  const { gap, names } = exitUsers(world, row);
  const name = readable(row.name);
  const loss = `${names} would lose internet access through ${name}.`;
  if (gap) return names ? `${loss} Whether others use it is unknown: ${gap}.` : `Who uses ${name} is unknown: ${gap}.`;
  return names ? loss : `Nobody is using ${name} as an exit node now.`;
}

async function subnetLosses(client, world, row, prefixes) {
  const { shares } = await client.get("/shares");
  const networksOf = (share) => [share.network, share.range].filter(Boolean);
  const isIn = (networks, inner) => networks.some((network) => contains(network, inner));
  const isRevoked = (network) => prefixes.includes(ANY_SUBNET) || isIn(prefixes, network);
  const inMesh = shares.filter((share) => share.mesh === world.meshName(row.mesh));
  const lost = inMesh.filter((share) => share.node === row.node && networksOf(share).some(isRevoked));
  if (lost.length && !obstacle(world, row)) await world.answers.ask(connectionsPath(row));
  const { gap, passed, covers } = logOf(world, row);
  return lost.map((share) => {
    if (gap) return `Who uses ${share.network} is unknown: ${gap}.`;
    const names = listed(passed.filter((one) => isIn(networksOf(share), one.to)).map((one) => one.from));
    const through = `${share.network} through ${readable(row.name)}`;
    if (names) return `${names} would lose ${through}.`;
    return `Nobody has used ${through} in the last ${age(Math.max(1, covers))}.`;
  });
}
