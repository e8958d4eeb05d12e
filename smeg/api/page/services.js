// Lists the services with failover, and adds, changes and removes them.

import { choice, close, field, form, meshField, open, requestButton, setOptions } from "./dialog.js";
import { table } from "./lookups.js";
import { readable } from "./names.js";
import { button, card, empty, forAdmins, hint, liveList } from "./panel.js";
import { memberOptions, putOrAsk, recordPath, removeButton, warningsOf } from "./records.js";
import { capitalized, h, splitWords } from "./words.js";

const ABOUT = "Several members serve one name and address, each while its health check passes.";

const COLUMNS = Object.entries({
  name: "Service",
  address: "Address",
  ports: "Ports",
  provider: "Provider",
  mesh: "Mesh",
  state: "Status",
});

const SELECTIONS = {
  ordered: "The first healthy one, until it fails",
  failback: "Always the first healthy one (failback)",
  balance: "All healthy ones (load balancing)",
};
const UNORDERED = ["any", "Any healthy one, until it fails"]; // only a service from 1.9.0 has this

export function serviceCards(context) {
  const list = liveList((services) => serviceList(context, services));
  const adding = addForm(context);
  return {
    parts: [
      card("Services with failover", hint(ABOUT), list.element),
      forAdmins(card("Add a service", adding.element)),
    ],
    show(services) {
      adding.refresh();
      list.show(services);
    },
  };
}

// The daemon has no name for a machine that has left or was evicted, and gives the start of its id.
const providerName = ({ name, state }) => readable(state === "removed" ? `A former member (${name})` : name);

function serviceList(context, services) {
  if (!services.length) return [empty("No services yet.")];
  const rows = services.flatMap((service) =>
    service.providers.map(({ name, state, reason, used, last_resort: isLastResort }, index) => ({
      ...service,
      name: readable(service.name),
      provider: providerName({ name, state }),
      state: used && state !== "daemon-down" ? "in use" : state,
      reason,
      isLastResort,
      action: index ? null : forAdmins(button("Edit…", () => editService(context, service))),
    })),
  );
  const failures = rows.filter((row) => row.reason);
  const verb = (row) => {
    if (row.isLastResort) return "is only a last resort for";
    return row.state === "daemon-down" ? "might not serve" : "does not serve";
  };
  return [
    table(rows, COLUMNS, (row) => row.action),
    ...failures.map((row) => h("p", {}, `${row.provider} ${verb(row)} ${row.name}: ${row.reason}`)),
  ];
}

function addForm({ client, world, changed }) {
  const pick = meshField([]);
  const meshes = pick.querySelector("select");
  const options = optionFields(world, () => meshes.value);
  const refresh = () => {
    setOptions(
      meshes,
      world.meshes.map(({ id, name }) => [id, readable(name)]),
    );
    pick.hidden = world.meshes.length < 2;
    options.refresh();
  };
  meshes.addEventListener("change", refresh);
  const name = h("input", { name: "name", placeholder: "shop", required: true, autocomplete: "off" });
  const element = form([field("Name", name), pick, options.fields], "Add the service", () => {
    const path = recordPath(meshes.value, "service-addresses", name.value.trim());
    return putOrAsk(client, path, options.read(), (answer) => {
      element.reset();
      changed(outcome(answer));
    });
  });
  return { element, refresh };
}

async function findService(client, meshName, address) {
  const { service_addresses: services } = await client.get("/shares");
  const service = services.find((one) => one.address === address && one.mesh === meshName);
  if (!service) throw new Error("This service no longer exists.");
  return service;
}

// The button for a service in the list of DNS records, which knows only its address.
export function editServiceButton(context, address) {
  const find = () => findService(context.client, context.mesh.name, address);
  return requestButton("Edit…", find, (service) => editService(context, service));
}

// `service` is a row of `service_addresses`.
function editService(context, service) {
  const { client, world, changed } = context;
  const mesh = world.meshes.find((one) => one.name === service.mesh);
  const options = optionFields(world, () => mesh.id, service);
  const before = options.read();
  const name = readable(service.name);
  const consequence = `Members will no longer reach it at ${service.address}.`;
  const remove = removeButton({ ...context, mesh }, "Remove the service…", service.name, name, consequence);
  const fields = [options.fields, h("p", { class: "beside" }, remove)];
  open(`Edit the service ${name}`, fields, "Save", async () => {
    await findService(client, service.mesh, service.address);
    // The daemon keeps what is not sent, and so what another admin has changed meanwhile.
    const isEdited = ([key, value]) => JSON.stringify(value) !== JSON.stringify(before[key]);
    const edits = Object.fromEntries(Object.entries(options.read()).filter(isEdited));
    const path = recordPath(mesh.id, "service-addresses", service.name);
    const answer = await client.request("PUT", path, { ...edits, replace: true });
    close();
    changed(outcome(answer));
  });
}

function outcome(answer) {
  const { name, address, changed, changes, replaced } = answer;
  const summary = changed ? `${name} has the address ${address}` : `${name} was already like this`;
  const sentences = [summary, ...changes.map(capitalized), replaced && `It replaces ${replaced}`];
  return readable([...sentences, ...warningsOf(answer)].filter(Boolean).join(". "));
}

// The fields of all options, filled from `service`. `read` returns them as the API takes them.
function optionFields(world, meshId, service = { providers: [], ports: [], check: "", selection: "ordered" }) {
  const former = service.providers.filter((one) => one.state === "removed").map((one) => [one.node, providerName(one)]);
  const providers = providerFields(() => [...memberOptions(world, meshId()), ...former], service.providers);
  const input = (properties) => h("input", { autocomplete: "off", autocapitalize: "none", ...properties });
  const ports = input({ name: "ports", value: service.ports.join(", "), required: true, pattern: ".*[^\\s,].*" });
  const check = input({ name: "check", value: service.check, placeholder: "tcp" });
  const selections = [...Object.entries(SELECTIONS), ...(service.selection === "any" ? [UNORDERED] : [])];
  const selection = choice("selection", selections, service.selection);
  const read = () => {
    const selected = { failback: selection.value === "failback", balance: selection.value === "balance" };
    // Either field, even as false, would give an unordered service an order.
    const order = selection.value === "any" ? {} : selected;
    return { providers: providers.read(), ports: splitWords(ports.value), check: check.value.trim() || "tcp", ...order };
  };
  const fields = [
    providers.element,
    field("Ports", ports, "Such as 80, 443 or 7000/udp. Other ports stay closed."),
    field("Health check", check, "tcp, a path such as /healthz, https://:8443/healthz, or none."),
    field("Which provider users get", selection),
  ];
  return { fields: h("div", { class: "stack" }, fields), read, refresh: providers.refresh };
}

// A list for each provider, in their order, and an empty one for the next.
function providerFields(members, providers) {
  const element = h("div", { class: "stack" });
  const selects = [];
  const fill = (select) => setOptions(select, [["", select.required ? "Choose a machine" : "None"], ...members()]);
  const add = (node = "") => {
    const onchange = () => selects.at(-1).value && add();
    const select = h("select", { name: "providers", required: !selects.length, onchange });
    selects.push(select);
    fill(select);
    select.value = node;
    element.append(field(`Provider ${selects.length}`, select));
  };
  for (const { node } of providers) add(node);
  add();
  const read = () => selects.map((select) => select.value).filter(Boolean);
  return { element, read, refresh: () => selects.forEach(fill) };
}
