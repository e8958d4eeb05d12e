// Lists the networks that members share, and shares those of this host.

import { close, field, open, requestButton } from "./dialog.js";
import { table } from "./lookups.js";
import { h } from "./words.js";

export async function shares(client, changed) {
  const { shares: rows, withheld = [], meshes } = await client.get("/shares");
  const button = (label, method, path, message) =>
    requestButton(
      label,
      () => client.request(method, path),
      () => changed(message),
    );
  const ipv4Button = (mesh) => {
    const { name, id, ipv4_for_all: all } = mesh;
    const onclick = () => takeIpv4Back(client, mesh, changed);
    return h(
      "p",
      {},
      all
        ? h("button", { type: "button", onclick }, `Take back the IPv4 addresses of ${name}…`)
        : button(`Give all members of ${name} IPv4 addresses`, "PUT", `/meshes/${id}/ipv4`, "All members get IPv4 addresses"),
    );
  };
  const stopButton = ({ network, state }) =>
    state === "self"
      ? button("Stop sharing", "DELETE", `/shares?network=${encodeURIComponent(network)}`, `${network} is not shared`)
      : null;
  const networkInput = { name: "network", required: true, placeholder: "192.168.1.0/24", autocomplete: "off" };
  const bothWays = h("input", { type: "checkbox" });
  open(
    "Shared networks",
    [
      h("p", {}, "All members can reach these networks, such as an office, through the node that shares them."),
      rows.length
        ? table(rows, ["network", "range", "name", "site", "mesh", "state"], stopButton)
        : h("p", { class: "hint" }, "No member shares a network."),
      ...(withheld.length
        ? [h("p", {}, "Not offered at the moment:"), table(withheld, ["network", "name", "mesh", "reason"], stopButton)]
        : []),
      ...meshes.map(ipv4Button),
      field("Share a network of this host", h("input", networkInput)),
      field(
        "Other addresses",
        h("input", { name: "as", placeholder: "10.201.0.0/24", autocomplete: "off" }),
        "A second range for the same machines. You need it only if another site uses the same network.",
      ),
      field(
        "Site",
        h("input", { name: "site", autocomplete: "off" }),
        "A name for the location. Machines that share the same network at the same site take over from each other.",
      ),
      h("label", { class: "check" }, bothWays, "Let machines there begin connections to members"),
    ],
    "Share",
    async ({ network, as: range, site }) => {
      const body = { network, as: range || null, site: site || null, both_ways: bothWays.checked };
      const { problems, warnings, router_routes: routes } = await client.request("PUT", "/shares", body);
      const needed = routes.map(({ to, via }) => `. Its router needs the route ${to} via ${via || "this host"}`);
      const done = warnings.length ? `This host shares ${network}` : `The members can reach ${network}`;
      close();
      changed(problems.length ? `Saved, but ${problems[0].message}` : `${done}${needed.join("")}`);
      if (warnings.length) offerToUnshare(client, network, warnings, changed);
    },
  );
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
