// The form beside the YAML, which adds a rule from pickers. smeg-api writes the YAML (smeg/acl/editing.py).

import { choice, field, form, setOptions } from "./dialog.js";
import { fieldError } from "./form_errors.js";
import { readable } from "./names.js";
import { collator, h, splitWords } from "./words.js";

const NON_GUESTS = "non-guests";
const KEYWORDS = ["all", NON_GUESTS, "internet"];
export const EVERYTHING = "All machines and subnets";
const CUSTOM = "custom";
const PORTS = [
  ["ssh", "SSH (22)"],
  ["http, https", "HTTP and HTTPS (80, 443)"],
  ["icmp", "Ping (ICMP)"],
  ["dns", "DNS (53)"],
  ["rdp", "RDP (3389)"],
  ["smb", "SMB (445)"],
  ["postgres", "PostgreSQL (5432)"],
  ["", "All traffic"],
  [CUSTOM, "Other ports…"],
];

// `add` gets {source, destination, ports, via}. `refresh` takes the names of the groups in the text, and the owners.
export function ruleForm(world, mesh, add) {
  const source = h("select", { name: "source", required: true });
  const destination = h("select", { name: "destination", required: true });
  const ports = portsField("ports");
  const via = h("select", { name: "via" });
  const exitNode = field("Exit node", via);
  const adapt = () => (exitNode.hidden = destination.value !== "internet");
  destination.addEventListener("change", adapt);
  const fields = [field("Source", source), field("Destination", destination), exitNode, ...ports.fields];
  const send = () => {
    const rule = { source: source.value, destination: destination.value, ports: ports.values() };
    return add(destination.value === "internet" ? { ...rule, via: via.value } : rule);
  };
  const refresh = (groups, people) => {
    const { sources, destinations, exits } = choices(world, mesh, groups, people);
    setOptions(source, [["", "Choose a source"]], sources);
    setOptions(destination, [["", "Choose a destination"]], destinations);
    setOptions(via, [["all", "Any exit node"]], exits);
    adapt();
  };
  adapt();
  return { element: form(fields, "Add rule", send, { kind: null }), refresh };
}

// `values()` gives the chosen ports, and none for all traffic. `apiField` is the field of the request that has them.
export function portsField(apiField) {
  const service = choice(null, PORTS);
  const typed = h("input", { "data-field": apiField, placeholder: "443, 8000-8100, 53/udp", autocomplete: "off" });
  const custom = field("Port numbers", typed, "A number without a protocol means TCP and UDP.");
  const adapt = () => {
    typed.required = service.value === CUSTOM;
    custom.hidden = !typed.required;
  };
  service.addEventListener("change", adapt);
  adapt();
  const values = () => {
    const ports = splitWords(typed.required ? typed.value.replace(/\s*([-/])\s*/g, "$1") : service.value);
    // An empty list would allow all traffic.
    if (typed.required && !ports.length) throw fieldError(apiField, "enter at least one port");
    return ports;
  };
  return { fields: [field("Ports", service), custom], input: typed, values };
}

// The machines of a mesh, each with the `word` by which rules name it. That is its id or its address if its name would
// mean something else: a keyword, a group or several machines.
export function machinesIn(world, mesh, groups) {
  const rows = [...world.nodes.values()].flatMap((node) => node.rows.get(mesh.id) ?? []);
  const labelOf = (row) => row.label ?? row.name;
  const uses = new Map();
  for (const name of [...KEYWORDS, ...groups, ...rows.flatMap((row) => [labelOf(row), row.alias])])
    uses.set(name, (uses.get(name) ?? 0) + 1);
  return rows.map((row) => {
    if (uses.get(labelOf(row)) === 1) return { row, word: readable(labelOf(row)), title: readable(row.name) };
    const word = row.role === "phone" ? row.address : row.node;
    return { row, word, title: `${readable(row.name)} (${row.ipv4 ?? word})` };
  });
}

// Only an id tells namesakes apart.
const userWord = ({ id, name, title }) => (title === name ? `user:${readable(name)}` : `tag:${id}`);

// A section is a pair of a heading and its options. `sources` and `destinations` are lists of sections.
export function choices(world, mesh, groups, people) {
  const machines = machinesIn(world, mesh, groups);
  const sorted = (options) => options.sort((one, other) => collator.compare(one[1], other[1]));
  const listed = (names) => sorted([...new Set(names)].map((name) => [readable(name), readable(name)]));
  const general = [["all", EVERYTHING]];
  // A group of that name takes precedence.
  if (!groups.includes(NON_GUESTS)) general.push([NON_GUESTS, "All except guests"]);
  // An invited person has tags before she has a machine.
  const tags = [...machines.map(({ row }) => row), ...people].flatMap((one) => one.tags);
  const shared = [
    ["Groups", listed(groups)],
    ["People", people.map((one) => [userWord(one), readable(`user:${one.title}`)])],
    ["Tags", listed(tags.map((tag) => `tag:${tag}`))],
    ["Machines", sorted(machines.map(({ word, title }) => [word, title]))],
    ["Subnets", listed(machines.flatMap(({ row }) => row.shares))],
  ];
  const own = people.length ? [["user:self", "The machines of the source's owner"]] : [];
  const others = world.meshes.filter((other) => other.id !== mesh.id).map((other) => `mesh:${other.name}`);
  const otherMeshes = ["Other meshes", listed(others)];
  const exits = machines.filter(({ row }) => row.exit && row.role !== "phone");
  return {
    exits: [
      ["Tags", listed(exits.flatMap(({ row }) => row.tags.map((tag) => `tag:${tag}`)))],
      ["Exit nodes", sorted(exits.map(({ word, title }) => [word, title]))],
    ],
    sources: [["General", [["all", "All except guests"]]], ...shared, otherMeshes],
    destinations: [["General", [...general, ["internet", "The internet, through an exit node"], ...own]], ...shared],
    otherMeshes,
  };
}
