// The forms that add and edit a DNS record or a split DNS domain.

import { choice, close, field, form, open, setOptions } from "./dialog.js";
import { readable } from "./names.js";
import { memberOptions, previewName, putOrAsk, recordPath, warningsOf } from "./records.js";
import { h } from "./words.js";

const TYPES = Object.entries({
  machine: "Name for a machine",
  host: "Name for a host in a subnet",
  split: "Split DNS: forward a domain",
});

const input = (name, properties) => h("input", { name, autocomplete: "off", autocapitalize: "none", ...properties });

export function addForm({ client, world, mesh, changed }) {
  const nameInput = (placeholder) => input("name", { placeholder, required: true });
  const name = field("Name", nameInput("wiki"), "A short name, or a full one such as *.lab.example.org.");
  const domain = field("Domain", nameInput("office.lan"));
  const target = targetFields(world, mesh, TYPES, {}, (type) => (type === "split" ? domain : name));
  const add = (values, typed) =>
    putOrAsk(client, pathOf(mesh, values.type, typed), bodyOf(values), (answer) => {
      element.reset();
      target.adapt();
      changed(outcome(answer));
    });
  const element = form(target.fields, "Add", async (values) => {
    const { name, meant } = values.type === "split" ? {} : await previewName(client, mesh.id, values.name);
    if (!meant) return add(values, values.name);
    const names = choice("name", [meant, name].map((one) => [one, readable(one)]));
    const note = `${readable(name)} is outside the mesh's zone, so each machine would have to accept it.`;
    open(`Did you mean ${readable(meant)}?`, [field("Name", names, note)], "Add", (chosen) => add(values, chosen.name));
  });
  return { element, refresh: target.refresh };
}

// `record` is a row of the list of names, and no service.
export function editRecord({ client, world, mesh, changed }, record) {
  const types = TYPES.filter(([type]) => (type === "split") === record.forwarded);
  const target = targetFields(world, mesh, types, valuesOf(record));
  open(`Edit ${readable(record.name)}`, target.fields, "Save", async (values) => {
    const { names } = await client.get(`/meshes/${mesh.id}/names`);
    const present = names.find(({ name }) => name === record.name);
    if (!present) throw new Error(`${readable(record.name)} was removed meanwhile.`);
    if (present.served_by.length) throw new Error(`${readable(record.name)} has become a service meanwhile.`);
    const path = pathOf(mesh, values.type, `${record.name}.`);
    const answer = await client.request("PUT", path, { ...bodyOf(values), replace: true });
    close();
    changed(outcome(answer));
  });
}

const pathOf = (mesh, type, name) => recordPath(mesh.id, type === "split" ? "forwarded-domains" : "names", name);

const bodyOf = ({ target, second, site }) => ({ target, site: site || null, ...(second && { second }) });

function valuesOf({ forwarded, node, target, servers, site }) {
  if (forwarded) return { type: "split", server: servers[0], second: servers[1], site, node };
  return node ? { type: "machine", node } : { type: "host", address: target, site };
}

function outcome(answer) {
  const { name, domain, changed, replaced } = answer;
  if (!changed) return `${readable(name)} was already like this`;
  const summary = replaced ? `${name} was changed. Before, it was ${replaced}` : `${name} was added`;
  const sentences = [summary, domain && `Each machine must accept ${domain}`, ...warningsOf(answer)];
  return readable(sentences.filter(Boolean).join(". "));
}

// The choice of a type, and only the fields of the chosen one. `nameField` gives a further field for a type.
function targetFields(world, mesh, types, values, nameField = () => []) {
  const text = (name, value, properties) => input(name, { value: readable(value ?? ""), ...properties });
  const site = (note) => field("Site (optional)", text("site", values.site), note);
  const machine = h("select", { name: "target", required: true });
  const address = text("target", values.address, { placeholder: "192.168.1.20", required: true });
  const server = text("target", values.server, { placeholder: "192.168.1.1", required: true });
  const fieldsOf = {
    machine: [field("Machine", machine)],
    host: [
      field("IPv4 address", address, "An address in a shared subnet."),
      site("Needed if several sites have this address."),
    ],
    split: [
      field("DNS server", server, "A machine or an address in a subnet, optionally with :PORT."),
      field("Second server (optional)", text("second", values.second)),
      site("The site whose addresses the server returns."),
    ],
  };
  // The site of an address was found for it, and would be wrong for one at another site.
  const forgetSite = () => (chosen.querySelector("[name=site]").value = "");
  if (values.site && !values.node)
    for (const one of [address, server]) one.addEventListener("input", forgetSite, { once: true });
  const type = choice("type", types, values.type);
  const chosen = h("div", { class: "stack" });
  const adapt = () => chosen.replaceChildren(...[nameField(type.value), fieldsOf[type.value]].flat());
  const refresh = () => setOptions(machine, [["", "Choose a machine"], ...memberOptions(world, mesh.id)]);
  type.addEventListener("change", adapt);
  adapt();
  refresh();
  machine.value = values.node ?? "";
  return { fields: [field("Type", type), chosen], adapt, refresh };
}
