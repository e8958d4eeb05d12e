// Lists the subnet routers and their subnets, and adds further ones.

import { close, field, form, open, requestButton } from "./dialog.js";
import { table } from "./lookups.js";
import { allowAndShowCommand, machineField } from "./other_machine.js";
import { card, empty, hint, liveList } from "./panel.js";
import { strandedRecords } from "./records.js";
import { serviceCards } from "./services.js";
import { furtherPermissions, stopButton, subnetPermissions } from "./permissions.js";
import { ownSubnetLosses } from "./users.js";
import { commands, errorText, h, stateWord } from "./words.js";

const ABOUT = "A subnet router connects the mesh to a LAN whose machines do not run smegmesh.";

const COLUMNS = Object.entries({
  network: "Subnet",
  range: "Mapped to",
  real: "Real addresses",
  name: "Router",
  site: "Site",
  mesh: "Mesh",
  state: "Status",
});

export function shareCards(context) {
  const list = liveList(([answer, permissions]) => shareList(context, answer, permissions));
  const services = serviceCards(context);
  const sharing = shareForm(context);
  return {
    parts: [
      card("Subnet routers", hint(ABOUT), list.element),
      card("Share a subnet", sharing.element),
      ...services.parts,
    ],
    async refresh() {
      sharing.refresh();
      const answer = await context.client.get("/shares");
      list.show([answer, subnetPermissions(context.world)]);
      services.show(answer.service_addresses);
    },
  };
}

function shareList(context, { shares, withheld }, permissions) {
  const stop = (share) => (share.isOwn ? unshareButton(context, share) : stopButton(context, share, permissions));
  const status = (row) => (row.impairment ? "last resort" : stateWord(row.state));
  const contested = shares.filter((row) => row.site !== row.first_site).map((row) => row.network);
  const leads = (row) => (row.site === row.first_site ? "lead here" : `lead to ${row.first_site}`);
  const real = (row) => (contested.includes(row.network) ? leads(row) : "");
  const inWords = (rows) =>
    rows.map((row) => ({ ...row, isOwn: row.state === "self", state: status(row), real: real(row) }));
  const columns = COLUMNS.filter(([name]) => inWords(shares).some((row) => row[name]));
  return [
    shares.length ? table(inWords(shares), columns, stop) : empty("No subnet is shared."),
    ...shares
      .filter((row) => row.impairment)
      .map((row) => h("p", {}, `${row.name} is only a last resort for ${row.network}: ${row.impairment}`)),
    withheld.length && [
      h("p", {}, "Currently not advertised:"),
      table(inWords(withheld), [["network", "Subnet"], ["name", "Router"], "mesh", "reason"], stop),
    ],
    furtherPermissions(context, [...shares, ...withheld], permissions),
  ];
}

function unshareButton({ client, world, changed }, { network }) {
  const preview = async () => {
    const stranded = await Promise.all(world.ownRows.map((row) => strandedRecords(client, row.mesh, { network })));
    return [...(await ownSubnetLosses(client, world, network)), ...stranded.flat()];
  };
  const send = async () => {
    await client.request("DELETE", `/shares?network=${encodeURIComponent(network)}`);
    close();
    changed(`${network} is no longer shared`);
  };
  const ask = (losses) => {
    const text = losses.join(" ") || `${network} is not advertised now.`;
    open(`Stop sharing ${network}?`, [h("p", {}, text)], "Stop sharing", send, true);
  };
  return requestButton("Stop sharing…", preview, ask, "danger");
}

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
  const shareHere = async (body) => {
    const { problems, warnings, router_routes: routes } = await client.request("PUT", "/shares", body);
    const needed = routes.map(({ to, via }) => `. Its router needs the route ${to} via ${via || world.ownName}`);
    const done = warnings.length
      ? `${world.ownName} shares ${body.network}, but ${warnings.map(({ message }) => message).join("; ")}`
      : `Members can now reach ${body.network}`;
    close();
    element.reset();
    changed(problems.length ? `Saved, but ${problems[0].message}` : `${done}${needed.join("")}`);
  };
  const shareThere = (other, { network, as: range, site, both_ways: bothWays }) => {
    const words = ["share", network, range && ["--as", range], site && ["--site", site], bothWays && "--both-ways"];
    const rights = { prefixes: [network, range].filter(Boolean) };
    return allowAndShowCommand(client, other, rights, `share ${network}`, words.flat().filter(Boolean));
  };
  const element = form(fields, "Share", async (values) => {
    const other = machine.other();
    const typed = { network: values.network, as: values.as.trim(), site: values.site.trim() };
    const query = Object.entries({ ...typed, mesh: other?.mesh, node: other?.node }).filter(([, value]) => value);
    const { network, range, warnings } = await client.get(`/shares/preview?${new URLSearchParams(query)}`);
    const body = { network, as: range || null, site: typed.site || null, both_ways: values.both_ways === "on" };
    const share = () => (other ? shareThere(other, body) : shareHere(body));
    if (!warnings.length) return share();
    const paragraphs = warnings.map((warning) => h("p", {}, commands(errorText(warning))));
    const name = other?.name ?? world.ownName;
    open(`Is ${name} the right machine to share ${network}?`, paragraphs, "Share anyway", share, true);
  });
  return { element, refresh: machine.refresh };
}
