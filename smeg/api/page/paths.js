// The verdict of `why` on two machines, in its own sentences, and the hops as far as the source has reported them.

import { table } from "./lookups.js";
import { liveList } from "./panel.js";
import { memberPath, obstacle } from "./questions.js";
import { clock, commands, errorText, h } from "./words.js";

const MAX_AGE = 10; // seconds after which an open path is asked for again

// Makes the content of the panel. Its `show` gets one or two nodes, and returns the ids on their path if that is known.
export function pathPanel(world, onclose) {
  const description = liveList(describe);
  const time = h("small", { "aria-live": "off" });
  const close = h("button", { class: "icon", type: "button", "aria-label": "Close", onclick: onclose }, "×");
  const show = (from, to) => {
    const { at, ids = [], ...finding } = to ? find(world, from, to) : { title: `Choose where ${from.name} connects to` };
    description.show({ ...finding, hops: ids.map((id) => world.nodes.get(id).name).join(" → ") });
    time.textContent = at ? `As of ${clock(at)}` : "";
    return ids;
  };
  return { parts: [description.element, time, close], show };
}

function describe({ title, hops, notes = [], steps = [], attempts = [] }) {
  const items = steps.map((step) => h("li", {}, h("b", {}, step.to), h("small", {}, step.rule)));
  const remarks = notes.filter(Boolean).map((note) => h("small", {}, commands(note)));
  return [
    h("p", { class: "verdict" }, h("b", {}, commands(title)), remarks),
    hops && h("p", {}, hops),
    items.length && h("ol", {}, items),
    attempts.length && table(attempts, ["endpoint", "by", "result"]),
  ];
}

function find(world, from, to) {
  const shared = [...from.rows.keys()].filter((mesh) => to.rows.has(mesh));
  const mesh = shared.find((one) => world.isAdminOf(one)) ?? shared[0];
  const [source, target] = [from, to].map((node) => node.rows.get(mesh) ?? node.first);
  const ask = (path, query) => world.answers.recent(`${path}?${new URLSearchParams(query)}`, MAX_AGE);
  const destination = target.address ?? target.name; // An expired member has no address.

  const canAsk = !source.self && source.role !== "phone" && !obstacle(world, source);
  const reported = canAsk ? ask(`${memberPath(source)}/allowed`, { destination }) : null;
  // Until the source has answered, and if it does not, this machine's own verdict stands.
  const answer = reported?.value ? reported : ask("/allowed", { source: source.address ?? source.name, destination });
  if (!answer?.value) return { title: answer ? errorText(answer.error) : "Asking…" };
  const [{ verdict, summary, remarks, remedy }] = (answer.value.access ?? answer.value).explanations;
  const notes = [...remarks, remedy, reported?.error?.message, canAsk && !reported && `Asking ${source.name}…`];
  const finding = { title: `${verdict}: ${summary}`, notes, at: answer.at };
  if (verdict === "refused") return finding;

  const trace = source.self ? ask("/why", { destination })?.value : null;
  if (verdict === "blocked") return { ...finding, attempts: trace?.endpoints };
  const between = trace ? tracedHops(trace) : reportedHops(world, source, target, answer.value);
  const ids = between?.map((name) => onlyMemberNamed(world, name));
  const isKnown = ids?.every(Boolean);
  return { ...finding, steps: trace?.steps, ids: isKnown ? [...new Set([from.id, ...ids, to.id])] : [] };
}

// These two give the names of the members between the ends, or null if that is not known.

const tracedHops = ({ reached, steps }) => (reached ? steps.slice(0, -1).map((step) => step.to) : null);

function reportedHops(world, source, target, answer) {
  // A device has only the tunnel to its peer.
  const [first, last] = [source, target].map((row) => (row.role === "phone" ? row.via[0] : row));
  if (first.node === last.node) return [first.name];
  const path = answer.access ? answer : first.node === world.self?.id && answer.own_path;
  return path?.path ? [first.name, path.relay, last.name].filter(Boolean) : null;
}

function onlyMemberNamed(world, name) {
  const nodes = world.members.filter((node) => node.name === name);
  return nodes.length === 1 ? nodes[0].id : null;
}
