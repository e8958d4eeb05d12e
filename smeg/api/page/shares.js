// Lists the subnet routers and their subnets, and adds further ones.

import { close, field, form, open, requestButton } from "./dialog.js";
import { table } from "./lookups.js";
import { allowAndShowCommand, machineField } from "./other_machine.js";
import { card, empty, hint, liveList } from "./panel.js";
import { serviceCards } from "./services.js";
import { furtherPermissions, stopButton, subnetPermissions } from "./permissions.js";
import { ownSubnetLosses } from "./users.js";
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

// The largest private IPv4 network has this prefix length. A shorter prefix takes in much of the internet.
const SHORTEST_LAN_PREFIX = 8;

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
  const inWords = (rows) => rows.map((row) => ({ ...row, isOwn: row.state === "self", state: status(row) }));
  const columns = COLUMNS.filter(([name]) => shares.some((row) => row[name]));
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
  const ask = (losses) => {
    const text = losses.join(" ") || `${network} is not advertised now.`;
    askToUnshare(client, network, `Stop sharing ${network}?`, [text], changed);
  };
  return requestButton("Stop sharing…", () => ownSubnetLosses(client, world, network), ask, "danger");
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
  const share = async (values) => {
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
  };
  const element = form(fields, "Share", (values) => {
    const network = values.network.trim();
    const isHuge = parseInt(network.split("/")[1], 10) < SHORTEST_LAN_PREFIX;
    if (!isHuge) return share(values);
    askBeforeSharing(network, machine.other()?.name ?? world.ownName, () => share(values));
  });
  return { element, refresh: machine.refresh };
}

function askBeforeSharing(network, name, share) {
  const fields = [
    h("p", {}, `${network} is far larger than a LAN. ${name} could claim any address in it, and read that traffic.`),
    hint("For internet access, add an exit node instead. Each machine then chooses whether to use it."),
  ];
  const send = async (values, question) => {
    await share();
    // Sharing may have opened another dialog.
    if (question.isConnected) close();
  };
  open(`Let ${name} share ${network}?`, fields, "Share anyway", send, true);
}

function offerToUnshare(client, network, warnings, changed) {
  const paragraphs = warnings.map(({ message }) => `${capitalized(message)}.`);
  askToUnshare(client, network, `Is this the right machine to share ${network}?`, paragraphs, changed);
}

function askToUnshare(client, network, title, paragraphs, changed) {
  open(
    title,
    paragraphs.map((text) => h("p", {}, text)),
    "Stop sharing",
    async () => {
      await client.request("DELETE", `/shares?network=${encodeURIComponent(network)}`);
      close();
      changed(`${network} is no longer shared`);
    },
    true,
  );
}
