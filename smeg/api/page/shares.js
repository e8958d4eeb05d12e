// Lists the networks that members share, and shares those of this host.

import { close, field, LABEL, open, requestButton } from "./dialog.js";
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
  const ipv4Button = ({ name, id, ipv4_for_all: all }) => {
    const path = `/meshes/${id}/ipv4`;
    const on = () => button(`Give all members of ${name} IPv4 addresses`, "PUT", path, "All members get IPv4 addresses");
    const off = () => button(`Take back the IPv4 addresses of ${name}`, "DELETE", path, "The IPv4 addresses were taken back");
    return h("p", {}, all ? off() : on());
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
        h("input", { name: "range", placeholder: "10.201.0.0/24", autocomplete: "off" }),
        "A second range for the same machines. You need it only if another site uses the same network.",
      ),
      field(
        "Site",
        h("input", { name: "site", pattern: LABEL, autocomplete: "off" }),
        "A name for the location. Machines that share the same network at the same site take over from each other.",
      ),
      h("label", { class: "check" }, bothWays, "Let machines there begin connections to members"),
    ],
    "Share",
    async ({ network, range, site }) => {
      const body = { network, as: range || null, site: site || null, both_ways: bothWays.checked };
      const { problems, router_routes: routes } = await client.request("PUT", "/shares", body);
      const needed = routes.map(({ to, via }) => `. Its router needs the route ${to} via ${via || "this host"}`);
      close();
      changed(problems.length ? `Saved, but ${problems[0].message}` : `The members can reach ${network}${needed.join("")}`);
    },
  );
}
