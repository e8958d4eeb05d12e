// The tab "DNS": lists the DNS records and the split DNS domains of a mesh, and changes them.

import { table } from "./lookups.js";
import { readable } from "./names.js";
import { button, card, empty, forAdmins, hint, liveList } from "./panel.js";
import { addForm, editRecord } from "./record_form.js";
import { removeButton } from "./records.js";
import { editServiceButton } from "./services.js";
import { h } from "./words.js";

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

// A provider whose daemon is down may still serve.
const isDown = ({ providers }) => !providers.some(({ state }) => state === "healthy" || state === "daemon-down");

export function showNames(context) {
  const { client, mesh } = context;
  const list = liveList((answer) => nameList(context, answer));
  const adding = addForm(context);
  const about = hint("Every machine has its own DNS name. Add records for further names, or for hosts in a subnet.");
  return {
    parts: [card("DNS records", about, list.element), forAdmins(card("Add a record", adding.element))],
    async refresh() {
      adding.refresh();
      const [answer, shares] = await Promise.all([client.get(`/meshes/${mesh.id}/names`), client.get("/shares")]);
      const services = shares.service_addresses.filter((service) => service.mesh === mesh.name);
      list.show({ ...answer, outages: services.filter(isDown).map((service) => service.address) });
    },
  };
}

function nameList(context, { names, accepted, notes, outages }) {
  const own = context.world.ownName;
  const rows = names.map((record) => ({
    record,
    name: readable(record.name),
    ...typeAndTarget(record),
    state: outages.includes(record.target) ? "no healthy provider" : (STATES[record.state] ?? record.state),
  }));
  const columns = ["name", "type", "target", ["state", `On ${own}`]];
  return [
    rows.length ? table(rows, columns, (row) => buttons(context, row)) : empty("No DNS records yet."),
    accepted.length && hint(`${own} accepts records in ${accepted.join(", ")}.`),
    notes.map((note) => hint(`${note.message}: ${note.hint}`)),
  ];
}

function typeAndTarget({ target, node, forwarded, servers, site, served_by: providers }) {
  const at = site ? ` at ${site}` : "";
  if (forwarded) return { type: "Split DNS", target: readable(servers.join(", ") + at) };
  if (providers.length) return { type: "Service", target: `${target} on ${providers.map(readable).join(", ")}` };
  if (!node && !site) return { type: "Bridged host", target: readable(target) };
  return { type: node ? "Machine" : "Subnet host", target: readable(target + at) };
}

function buttons(context, { record, name, target }) {
  const edit = record.served_by.length
    ? editServiceButton(context, record.target)
    : button("Edit…", () => editRecord(context, record));
  // The dot marks a full name: the forwarded domain `lan` is not the label `lan`.
  const key = `${record.name}.`;
  const remove = removeButton(context, "Remove…", key, name, `Members will no longer resolve it through ${target}.`);
  return h("div", { class: "beside for-admins" }, edit, remove);
}
