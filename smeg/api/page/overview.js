// An overview of the meshes, shown beside the map while no node is chosen: the states of members, the leader and services.

import { STATES } from "./signs.js";
import { collator, count, h, plural, statusWords } from "./words.js";

const SERVICES = 12;

export function showOverview(container, world, only, { choose }) {
  const meshes = world.meshes.filter((mesh) => !only || mesh.id === only);
  if (container.dataset.node) container.scrollTop = 0;
  delete container.dataset.node;
  container.replaceChildren(
    ...meshes.map((mesh) => card(world, mesh, choose)),
    ...services(world, new Set(meshes.map((mesh) => mesh.id)), choose),
    h(
      "p",
      { class: "hint" },
      meshes.length ? "Click a node on the map. Shift-click a second one to see the path between them." : "",
    ),
  );
}

function card(world, mesh, choose) {
  const rows = world.members.map((node) => node.rows.get(mesh.id)).filter(Boolean);
  const tally = Object.keys(STATES).map((state) => [state, rows.filter((row) => row.status === state).length]);
  const clients = rows.filter((row) => row.role === "client").length;
  const leader = world.nodes.get(mesh.leader);
  const own = rows.find((row) => row.self);
  const fields = [
    ["Members", `${plural(rows.length - clients, "peer")}, ${plural(clients, "client")}`],
    ["Leader", leader ? link(leader, choose) : "none"],
    ["This machine", own?.dnsName || own?.ipv4 || mesh.address],
    ["Interface", `${mesh.interface} (${mesh.backend === "userspace" ? "wireguard-go" : mesh.backend})`],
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
      fields.flatMap(([name, value]) => [h("dt", {}, name), h("dd", {}, value)]),
    ),
  );
}

// A bar with the number of members in each state, and the same numbers as text.
function bar(tally, all) {
  const parts = tally
    .filter(([, number]) => number)
    .map(([state, number]) => {
      const part = h("span", { class: state, title: `${count(number)} ${statusWords({ status: state })}` });
      part.style.flexGrow = number / all;
      return part;
    });
  const words = tally
    .filter(([, number]) => number)
    .map(([state, number]) => `${count(number)} ${statusWords({ status: state })}`);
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
          h("li", {}, h("b", {}, service.name), ` ${service.port}/${service.protocol} `, link(node, choose)),
        ),
      more,
    ),
  ];
}

const link = (node, choose) =>
  h("button", { class: "plain", type: "button", onclick: () => choose(node.id) }, node.name);
