// The tab "DNS": lists the DNS records and the split DNS domains of a mesh, and changes them.

import { choice, close, field, form, open, setOptions } from "./dialog.js";
import { table } from "./lookups.js";
import { readable } from "./names.js";
import { button, card, empty, hint, liveList } from "./panel.js";
import { collator, h } from "./words.js";

const STATES = {
  active: "active",
  "not-accepted": "domain not accepted",
  "needs-dns": "needs the DNS server",
  "not-found": "does not resolve",
  unchecked: "not checked yet",
  "not-served": "only for devices",
  "proxy-only": "through the proxy",
  "needs-kernel": "needs a kernel interface",
  "no-target": "target is gone",
  endpoint: "in use as an endpoint",
};

const pathOf = (mesh, kind, name) => `/meshes/${mesh.id}/${kind}/${encodeURIComponent(name)}`;

export function showNames(context) {
  const { client, mesh } = context;
  const list = liveList((answer) => nameList(context, answer));
  const adding = nameForm(context);
  const about = hint("Every machine has its own DNS name. Add records for further names, or for hosts in a subnet.");
  return {
    parts: [card("DNS records", about, list.element), card("Add a record", adding.element)],
    async refresh() {
      adding.refresh();
      list.show(await client.get(`/meshes/${mesh.id}/names`));
    },
  };
}

function nameList(context, { names, accepted, notes }) {
  const own = context.world.ownName;
  const rows = names.map((record) => ({
    key: record.name,
    name: readable(record.name),
    ...typeAndTarget(record),
    state: STATES[record.state] ?? record.state,
  }));
  const columns = ["name", "type", "target", ["state", `On ${own}`]];
  return [
    rows.length
      ? table(rows, columns, (row) => button("Remove…", () => remove(context, row), "danger"))
      : empty("No DNS records yet."),
    accepted.length && hint(`${own} accepts records in ${accepted.join(", ")}.`),
    notes.map((note) => hint(`${note.message}: ${note.hint}`)),
  ];
}

function typeAndTarget({ target, node, forwarded, servers, site, served_by: providers }) {
  const at = site ? ` at ${site}` : "";
  if (forwarded) return { type: "Split DNS", target: readable(servers.join(", ") + at) };
  if (providers.length) return { type: "Service", target: `${target} on ${providers.map(readable).join(", ")}` };
  return { type: node ? "Machine" : "Subnet host", target: readable(target + at) };
}

function remove({ client, mesh, changed }, { key, name, target }) {
  const send = async () => {
    // The dot marks a full name: the forwarded domain `lan` is not the label `lan`.
    await client.request("DELETE", pathOf(mesh, "names", `${key}.`));
    close();
    changed(`${name} was removed`);
  };
  open(`Remove ${name}?`, [h("p", {}, `Members will no longer resolve it through ${target}.`)], "Remove", send, true);
}

// The form has only the fields of the chosen type.
function nameForm({ client, world, mesh, changed }) {
  const input = (name, placeholder, required = true) =>
    h("input", { name, placeholder, required, autocomplete: "off", autocapitalize: "none" });
  const name = field("Name", input("name", "wiki"), "A short name, or a full one such as *.lab.example.org.");
  const machine = h("select", { name: "target", required: true });
  const site = (note) => field("Site (optional)", input("site", "", false), note);
  const fieldsOf = {
    machine: [name, field("Machine", machine)],
    host: [
      name,
      field("IPv4 address", input("target", "192.168.1.20"), "An address in a shared subnet."),
      site("Needed if several sites have this address."),
    ],
    split: [
      field("Domain", input("name", "office.lan")),
      field(
        "DNS server",
        input("target", "192.168.1.1"),
        "A machine or an address in a subnet, optionally with :PORT.",
      ),
      field("Second server (optional)", input("second", "", false)),
      site("The site whose addresses the server returns."),
    ],
  };
  const type = choice("type", [
    ["machine", "Name for a machine"],
    ["host", "Name for a host in a subnet"],
    ["split", "Split DNS: forward a domain"],
  ]);
  const chosen = h("div", { class: "stack" });
  const adapt = () => chosen.replaceChildren(...fieldsOf[type.value]);
  type.addEventListener("change", adapt);
  adapt();
  const replace = h("input", { name: "replace", type: "checkbox" });
  const fields = [field("Type", type), chosen, h("label", { class: "check" }, replace, "Replace an existing record")];
  const element = form(fields, "Add", async ({ name, target, second, site }) => {
    const body = { target, site: site || null, replace: replace.checked, ...(second && { second }) };
    const kind = type.value === "split" ? "forwarded-domains" : "names";
    const added = await client.request("PUT", pathOf(mesh, kind, name), body);
    const sentences = [
      `${readable(added.name)} was added`,
      added.domain && `Each machine must accept ${added.domain}`,
      ...added.warnings.map((warning) => `Warning: ${warning}`),
    ];
    element.reset();
    adapt();
    changed(sentences.filter(Boolean).join(". "));
  });
  const refresh = () => {
    const members = world.members.filter((node) => node.rows.has(mesh.id));
    const options = members.map((node) => [node.id, readable(node.name)]);
    setOptions(machine, [
      ["", "Choose a machine"],
      ...options.sort((one, other) => collator.compare(one[1], other[1])),
    ]);
  };
  return { element, refresh };
}
