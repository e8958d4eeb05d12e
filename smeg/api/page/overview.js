// An overview of the meshes, shown while no node is chosen: the states of members, the leader, services and devices.

import { STATES } from "./signs.js";
import { collator, count, h, lastConnected, plural } from "./words.js";

const SERVICES = 12;

export function showOverview(container, world, only, { choose, remove }) {
  const meshes = world.meshes.filter((mesh) => !only || mesh.id === only);
  if (container.dataset.node) container.scrollTop = 0;
  delete container.dataset.node;
  container.replaceChildren(
    ...meshes.map((mesh) => card(world, mesh, choose)),
    ...services(world, new Set(meshes.map((mesh) => mesh.id)), choose),
    ...devices(world, new Set(meshes.map((mesh) => mesh.id)), choose, remove),
    h(
      "p",
      { class: "hint" },
      meshes.length
        ? "Select a node in the picture or the table. Shift-click a second one to see the path between them."
        : "",
    ),
  );
}

function card(world, mesh, choose) {
  const rows = world.members.map((node) => node.rows.get(mesh.id)).filter(Boolean);
  const tally = Object.keys(STATES).map((state) => [state, rows.filter((row) => row.condition === state).length]);
  const clients = rows.filter((row) => row.role === "client").length;
  const leader = world.nodes.get(mesh.leader);
  const fields = [
    ["Members", `${plural(rows.length - clients, "peer")}, ${plural(clients, "client")}`],
    ["Leader", leader ? link(leader, choose) : "none"],
    ["This node", mesh.address, "mono"],
    ["Interface", `${mesh.interface} (${mesh.backend})`],
    ["State", mesh.state],
  ];
  return h(
    "div",
    { class: "mesh" },
    h("h2", {}, mesh.name),
    bar(tally, rows.length),
    h(
      "dl",
      {},
      fields.flatMap(([name, value, kind]) => [
        h("dt", { class: kind }, name),
        h("dd", { class: kind }, h("div", {}, value)),
      ]),
    ),
  );
}

// A bar with the number of members in each state, and the same numbers as text.
function bar(tally, all) {
  const parts = tally
    .filter(([, number]) => number)
    .map(([state, number]) => {
      const part = h("span", { class: state, title: `${count(number)} ${state}` });
      part.style.flexGrow = number / all;
      return part;
    });
  const words = tally.filter(([, number]) => number).map(([state, number]) => `${count(number)} ${state}`);
  return h("div", {}, h("div", { class: "bar", "aria-hidden": "true" }, parts), h("small", {}, words.join(", ")));
}

function services(world, meshes, choose) {
  const found = [...world.nodes.values()].flatMap((node) =>
    [...node.rows]
      .filter(([mesh]) => meshes.has(mesh))
      .flatMap(([, row]) => row.services.map((service) => ({ node, service }))),
  );
  if (!found.length) return [];
  found.sort((one, other) => collator.compare(one.service.name, other.service.name));
  const more =
    found.length > SERVICES ? [h("li", { class: "hint" }, `and ${count(found.length - SERVICES)} more`)] : [];
  return [
    h("h3", {}, "Services"),
    h(
      "ul",
      { class: "services" },
      found
        .slice(0, SERVICES)
        .map(({ node, service }) =>
          h("li", {}, h("b", {}, service.name), ` ${service.protocol}/${service.port} `, link(node, choose)),
        ),
      more,
    ),
  ];
}

// The devices without smeg-node. This node can remove the ones that it has added. Others have to be evicted by an admin.
function devices(world, meshes, choose, remove) {
  const found = [...world.nodes.values()].filter((node) => node.marks.has("phone") && meshes.has(node.first.mesh));
  if (!found.length) return [];
  const rows = found.map((node) => {
    const { added_here: isAddedHere, via, outdated } = node.first;
    const facts = [`behind ${via[0].name}`, lastConnected(node.first), outdated.length && "needs a new file"];
    return h(
      "li",
      {},
      link(node, choose),
      ` ${facts.filter(Boolean).join(", ")} `,
      h("button", { class: "plain", type: "button", onclick: () => remove(node.first) }, isAddedHere ? "remove" : "evict"),
    );
  });
  return [h("h3", {}, "Devices without smeg-node"), h("ul", { class: "services" }, rows)];
}

const link = (node, choose) =>
  h("button", { class: "plain", type: "button", onclick: () => choose(node.id) }, node.name);
