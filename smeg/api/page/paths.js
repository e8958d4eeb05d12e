// The path between two machines. The daemon traces a path from this machine. For any other, each member on the way is
// asked for its next hop. What nobody answers is unknown, and never guessed.
//
// A finding is {ids, isComplete, isBroken, summary, at, steps, attempts}. `ids` are the nodes that packets are known to
// pass, and `at` is the time of the oldest answer.

import { table } from "./lookups.js";
import { liveList } from "./panel.js";
import { obstacle, reportPath, silence } from "./questions.js";
import { clock, commands, h, path, statusWords } from "./words.js";

const MAX_AGE = 10; // seconds after which an open path is asked for again
const MAX_HOPS = 4;
const UP = ["online", "unreachable", "daemon-down", "unknown"];
const ASKING = "Asking…";

// Makes the content of the panel. Its `show` gets two nodes, and returns the ids on their path if that is known.
export function pathPanel(world, onclose) {
  const description = liveList(describe);
  const time = h("small", { "aria-live": "off" });
  const close = h("button", { class: "icon", type: "button", "aria-label": "Close", onclick: onclose }, "×");
  const show = (from, to) => {
    const { at, ...finding } = find(world, from, to);
    description.show({ ...finding, title: titleOf(world, from.id, to.id, finding) });
    time.textContent = at ? `As of ${clock(at)}` : "";
    return finding.isComplete ? finding.ids : [];
  };
  return { parts: [description.element, time, close], show };
}

function titleOf(world, from, to, { ids = [], isComplete, isBroken }) {
  const nameOf = (id) => world.nodes.get(id).name;
  if (isBroken) return `No path from ${nameOf(from)} to ${nameOf(to)}`;
  if (isComplete) return ids.map(nameOf).join(" → ");
  if (ids.length > 1) return [...ids.map(nameOf), "unknown", nameOf(to)].join(" → ");
  return `The path from ${nameOf(from)} to ${nameOf(to)} is unknown`;
}

function describe({ title, summary, steps = [], attempts = [] }) {
  const items = steps.map((step) => h("li", {}, h("b", {}, step.to), h("small", {}, step.rule)));
  return [
    h("p", {}, h("b", {}, title), h("small", {}, commands(summary))),
    items.length && h("ol", {}, items),
    attempts.length && table(attempts, ["endpoint", "by", "result"]),
  ];
}

function find(world, from, to) {
  const down = [from, to].find((node) => !UP.includes(node.state));
  if (down) {
    const status = down.state === "never-connected" ? "has never connected" : `is ${statusWords({ status: down.state })}`;
    return { isBroken: true, summary: `${down.name} ${status}` };
  }
  if (from === world.self) return traced(world, from, to);
  const shared = [...from.rows.keys()].filter((mesh) => to.rows.has(mesh));
  if (!shared.length) return { summary: "They are in different meshes" };
  const mesh = shared.find((one) => world.ownRow(one)?.admin) ?? shared[0];
  // A device has only the tunnel to its peer.
  const memberOf = (node) => (node.marks.has("phone") ? world.nodes.get(node.first.peer) : node)?.rows.get(mesh);
  const [first, last] = [memberOf(from), memberOf(to)];
  if (!first || !last) return { summary: "The peer of the device is not known" };
  const found = asked(world, first, last);
  return { ...found, ids: [...new Set([from.id, ...found.ids, ...(found.isComplete ? [to.id] : [])])] };
}

function traced(world, from, to) {
  const answer = world.answers.recent(`/why?destination=${encodeURIComponent(to.first.address)}`, MAX_AGE);
  if (!answer?.value) return { summary: answer?.error.message ?? ASKING };
  const { reached, problem, steps, endpoints } = answer.value;
  if (!reached) return { isBroken: true, summary: problem, at: answer.at, steps, attempts: endpoints };
  const between = steps.slice(0, -1).flatMap((step) => world.members.find((node) => node.name === step.to)?.id ?? []);
  const summary = "From the routes of this machine";
  return { ids: [from.id, ...between, to.id], isComplete: true, summary, at: answer.at, steps };
}

// `first` and `last` are rows of members in one mesh.
function asked(world, first, last) {
  const ids = [first.node];
  const sentences = [];
  let at;
  const finding = (more, ...words) => ({ ids, at, summary: [...sentences, ...words].join(". "), ...more });
  for (let hop = first; hop !== last; ) {
    const name = hop.name;
    const why = obstacle(world, hop);
    if (why) return finding({}, `Not asked: ${why}`);
    const answer = world.answers.recent(reportPath(hop, last), MAX_AGE);
    if (!answer) return finding({}, ASKING);
    at = Math.min(at ?? Infinity, answer.at);
    const reported = answer.value?.path;
    if (!reported) return finding({}, silence(hop, answer) ?? `${name} does not know ${last.name}`);
    const reason = reported.reason && ` (${reported.reason})`;
    sentences.push(`${name} reports: ${path(reported)}${reason}`);
    if (reported.path === "none") return finding({ isBroken: true });
    hop = reported.path === "relay" ? onlyMemberNamed(world, first.mesh, reported.relay) : last;
    if (!hop || ids.includes(hop.node) || ids.length > MAX_HOPS) return finding({});
    ids.push(hop.node);
  }
  return finding({ isComplete: true }, ...(first === last ? ["A device reaches the mesh only through its peer"] : []));
}

function onlyMemberNamed(world, mesh, name) {
  const rows = world.members.map((node) => node.rows.get(mesh)).filter((row) => row?.name === name);
  return rows.length === 1 ? rows[0] : null;
}
