// Lists the subnet routers and their subnets, and adds further ones.

import { close, field, form, open, requestButton } from "./dialog.js";
import { table } from "./lookups.js";
import { allowAndShowCommand, machineField, showCommand } from "./other_machine.js";
import { button, card, empty, hint, liveList } from "./panel.js";
import { capitalized, h, stateWord } from "./words.js";

const ABOUT = "A subnet router connects the mesh to a LAN whose machines do not run smegmesh.";

const COLUMNS = Object.entries({
  network: "Subnet",
  range: "Mapped to",
  name: "Router",
  site: "Site",
  mesh: "Mesh",
  state: "Status",
});

const ABOUT_SERVICES = "Several members serve one name and address, each while its health check passes.";
const ADD_SERVICE = "On an admin, run `sudo smeg-cli name add wiki --served-by web1 --served-by web2 --port 8080`.";

const SERVICE_COLUMNS = Object.entries({
  name: "Service",
  address: "Address",
  ports: "Ports",
  provider: "Provider",
  mesh: "Mesh",
  state: "Status",
});

export function shareCards(context) {
  const list = liveList((answer) => shareList(context, answer));
  const services = liveList(serviceList);
  const sharing = shareForm(context);
  return {
    parts: [
      card("Subnet routers", hint(ABOUT), list.element),
      card("Share a subnet", sharing.element),
      card("Services with failover", hint(ABOUT_SERVICES), services.element),
      card("Add a service", hint(ADD_SERVICE)),
    ],
    async refresh() {
      sharing.refresh();
      const answer = await context.client.get("/shares");
      list.show(answer);
      services.show(answer);
    },
  };
}

function serviceList({ service_addresses: services }) {
  if (!services.length) return [empty("No services yet.")];
  const rows = services.flatMap((service) =>
    service.providers.map(({ name, state, reason, used, last_resort: isLastResort }) => ({
      ...service,
      provider: name,
      state: used && state !== "daemon-down" ? "in use" : state,
      reason,
      isLastResort,
    })),
  );
  const failures = rows.filter((row) => row.reason);
  const verb = (row) => {
    if (row.isLastResort) return "is only a last resort for";
    return row.state === "daemon-down" ? "might not serve" : "does not serve";
  };
  return [
    table(rows, SERVICE_COLUMNS),
    ...failures.map((row) => h("p", {}, `${row.provider} ${verb(row)} ${row.name}: ${row.reason}`)),
  ];
}

function shareList({ client, changed }, { shares, withheld }) {
  const stopButton = ({ network, name, isOwn }) =>
    isOwn
      ? requestButton(
          "Stop sharing",
          () => unshare(client, network),
          () => changed(`${network} is no longer shared`),
          "danger",
        )
      : button(
          "Stop…",
          () => showCommand(name, ["unshare", network], `Only ${name} itself can stop sharing ${network}.`),
          "danger",
        );
  const status = (row) => (row.impairment ? "last resort" : stateWord(row.state));
  const inWords = (rows) => rows.map((row) => ({ ...row, isOwn: row.state === "self", state: status(row) }));
  const columns = COLUMNS.filter(([name]) => shares.some((row) => row[name]));
  return [
    shares.length ? table(inWords(shares), columns, stopButton) : empty("No shared subnets yet."),
    ...shares
      .filter((row) => row.impairment)
      .map((row) => h("p", {}, `${row.name} is only a last resort for ${row.network}: ${row.impairment}`)),
    withheld.length && [
      h("p", {}, "Currently not advertised:"),
      table(inWords(withheld), [["network", "Subnet"], ["name", "Router"], "mesh", "reason"], stopButton),
    ],
  ];
}

const unshare = (client, network) => client.request("DELETE", `/shares?network=${encodeURIComponent(network)}`);

function shareForm({ client, world, changed }) {
  const input = (name, placeholder, required) => h("input", { name, placeholder, required, autocomplete: "off" });
  const machine = machineField(world, "Subnet router", (other) => {
    element.querySelector("[type=submit]").textContent = other
      ? "Allow, and show the command"
      : `Share from ${world.ownName}`;
  });
  const fields = [
    field("Subnet", input("network", "192.168.1.0/24", true)),
    machine.element,
    h(
      "details",
      {},
      h("summary", {}, "Advanced options"),
      field(
        "Mapped subnet",
        input("as", "10.201.0.0/24"),
        "1:1 NAT, for a subnet that overlaps with one at another site.",
      ),
      field(
        "Site",
        input("site"),
        "A name for the location. Routers with the same subnet and site fail over to each other.",
      ),
      h(
        "label",
        { class: "check" },
        h("input", { name: "both_ways", type: "checkbox" }),
        "Allow connections from the subnet to members",
      ),
    ),
  ];
  const element = form(fields, "Share", async (values) => {
    const [network, range, site] = [values.network, values.as, values.site].map((text) => text.trim() || null);
    const bothWays = values.both_ways === "on";
    const other = machine.other();
    if (other) {
      const words = ["share", network, range && ["--as", range], site && ["--site", site], bothWays && "--both-ways"];
      const rights = { prefixes: [network, range].filter(Boolean) };
      return allowAndShowCommand(client, other, rights, `share ${network}`, words.flat().filter(Boolean));
    }
    const body = { network, as: range, site, both_ways: bothWays };
    const { problems, warnings, router_routes: routes } = await client.request("PUT", "/shares", body);
    const needed = routes.map(({ to, via }) => `. Its router needs the route ${to} via ${via || world.ownName}`);
    const done = warnings.length ? `${world.ownName} shares ${network}` : `Members can now reach ${network}`;
    element.reset();
    changed(problems.length ? `Saved, but ${problems[0].message}` : `${done}${needed.join("")}`);
    if (warnings.length) offerToUnshare(client, network, warnings, changed);
  });
  return { element, refresh: machine.refresh };
}

function offerToUnshare(client, network, warnings, changed) {
  open(
    `Is this the right machine to share ${network}?`,
    warnings.map(({ message }) => h("p", {}, `${capitalized(message)}.`)),
    "Stop sharing",
    async () => {
      await unshare(client, network);
      close();
      changed(`${network} is no longer shared`);
    },
    true,
  );
}
