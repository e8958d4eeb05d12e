// Lists the networks that members share, and shares further ones.

import { close, field, form, open, requestButton } from "./dialog.js";
import { table } from "./lookups.js";
import { allowAndShowCommand, machineField, showCommand } from "./other_machine.js";
import { button, card, hint, liveList } from "./panel.js";
import { h, stateWord } from "./words.js";

export function shareCards(context) {
  const list = liveList((answer) => shareList(context, answer));
  const sharing = shareForm(context);
  return {
    parts: [card("Shared networks", list.element), card("Share a network", sharing.element)],
    async refresh() {
      sharing.refresh();
      list.show(await context.client.get("/shares"));
    },
  };
}

function shareList({ client, changed }, { shares, withheld = [], meshes }) {
  const request = (label, method, path, message) =>
    requestButton(
      label,
      () => client.request(method, path),
      () => changed(message),
    );
  const ipv4Button = (mesh) =>
    mesh.ipv4_for_all
      ? button(`Take back the IPv4 addresses of ${mesh.name}…`, () => takeIpv4Back(client, mesh, changed))
      : request(
          `Give all members of ${mesh.name} IPv4 addresses`,
          "PUT",
          `/meshes/${mesh.id}/ipv4`,
          "All members get IPv4 addresses",
        );
  const stopButton = ({ network, name, isOwn }) =>
    isOwn
      ? request("Stop sharing", "DELETE", `/shares?network=${encodeURIComponent(network)}`, `${network} is not shared`)
      : button("Stop…", () =>
          showCommand(name, ["unshare", network], `Only ${name} itself can stop sharing ${network}.`),
        );
  const inWords = (rows) => rows.map((row) => ({ ...row, isOwn: row.state === "self", state: stateWord(row.state) }));
  const columns = ["network", "range", "name", "site", "mesh", "state"].filter((name) =>
    shares.some((row) => row[name]),
  );
  return [
    h("p", {}, "All members can reach these networks, such as an office, through the machine that shares them."),
    shares.length ? table(inWords(shares), columns, stopButton) : hint("No member shares a network."),
    withheld.length && [
      h("p", {}, "Not offered at the moment:"),
      table(inWords(withheld), ["network", "name", "mesh", "reason"], stopButton),
    ],
    h("p", { class: "beside" }, meshes.map(ipv4Button)),
  ];
}

function shareForm({ client, world, changed }) {
  const input = (name, placeholder, required) => h("input", { name, placeholder, required, autocomplete: "off" });
  const machine = machineField(world, "Machine in that network", (other) => {
    element.querySelector("[type=submit]").textContent = other
      ? "Allow, and show the command"
      : `Share from ${world.ownName}`;
  });
  const fields = [
    field("Network address", input("network", "192.168.1.0/24", true)),
    machine.element,
    h(
      "details",
      {},
      h("summary", {}, "Several sites, or connections from there"),
      field(
        "Other addresses",
        input("as", "10.201.0.0/24"),
        "A second range for the same machines. You need it only if another site uses the same network.",
      ),
      field(
        "Site",
        input("site"),
        "A name for the location. Machines that share the same network at the same site take over from each other.",
      ),
      h(
        "label",
        { class: "check" },
        h("input", { name: "both_ways", type: "checkbox" }),
        "Let machines there begin connections to members",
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
    const done = warnings.length ? `${world.ownName} shares ${network}` : `The members can reach ${network}`;
    element.reset();
    changed(problems.length ? `Saved, but ${problems[0].message}` : `${done}${needed.join("")}`);
    if (warnings.length) offerToUnshare(client, network, warnings, changed);
  });
  return { element, refresh: machine.refresh };
}

function offerToUnshare(client, network, warnings, changed) {
  open(
    `Is this the right machine to share ${network}?`,
    warnings.map(({ message }) => h("p", {}, `${message[0].toUpperCase()}${message.slice(1)}.`)),
    "Stop sharing",
    async () => {
      await client.request("DELETE", `/shares?network=${encodeURIComponent(network)}`);
      close();
      changed(`${network} is not shared`);
    },
    true,
  );
}

function takeIpv4Back(client, { name, id, ipv4_network: network }, changed) {
  open(
    `Take back the IPv4 addresses of ${name}?`,
    [
      h("p", {}, `All members lose their addresses in ${network}, and connections that use them break.`),
      h("p", { class: "hint" }, "They keep them as long as a member shares an IPv4 network or asks for IPv4."),
    ],
    "Take them back",
    async () => {
      await client.request("DELETE", `/meshes/${id}/ipv4`);
      close();
      changed("The IPv4 addresses were taken back");
    },
    true,
  );
}
