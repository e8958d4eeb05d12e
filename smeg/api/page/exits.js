// Chooses the member that carries the internet traffic of this host, and offers this host to the others.

import { open, requestButton } from "./dialog.js";
import { table } from "./lookups.js";
import { h } from "./words.js";

export async function exits(client, changed) {
  const { uses, offers, exits: rows } = await client.get("/exits");
  const button = (label, method, path, message) =>
    requestButton(
      label,
      () => client.request(method, path),
      () => changed(message),
    );
  const use = (row) =>
    requestButton(
      "Use it",
      () => client.request("PUT", "/exits/used", { node: row.node, or_direct: direct.checked }),
      () => changed(`Internet traffic goes through ${row.name}`),
    );
  const direct = h("input", { type: "checkbox" });
  open(
    "Exits",
    [
      h(
        "p",
        {},
        "An exit carries the traffic of this host to the internet. While it is unreachable, that traffic is blocked.",
      ),
      rows.length
        ? table(rows, ["name", "mesh", "state", "ipv4", "used"], use)
        : h("p", { class: "hint" }, "No member is an exit."),
      rows.length
        ? h("label", { class: "check" }, direct, "Let the traffic leave directly while there is no exit")
        : null,
      h(
        "p",
        { class: "buttons" },
        uses ? button("Use no exit", "DELETE", "/exits/used", "Internet traffic leaves this host directly") : null,
        offers
          ? button("Stop being an exit", "DELETE", "/exits/own", "This host is no longer an exit")
          : button("Offer this host as an exit", "PUT", "/exits/own", "This host is an exit for the other members"),
      ),
    ],
    null,
  );
}
