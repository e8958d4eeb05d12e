// Chooses the member that carries the internet traffic of this host, and offers this host to the others.

import { close, open } from "./dialog.js";
import { table } from "./lookups.js";
import { errorText, h } from "./words.js";

export async function exits(client, changed) {
  const { uses, offers, exits: rows } = await client.get("/exits");
  const button = (label, method, path, message, content) => {
    const act = async () => {
      await client.request(method, path, content?.());
      close();
      changed(message);
    };
    return h("button", { type: "button", onclick: () => act().catch((error) => changed(errorText(error))) }, label);
  };
  const use = (row) =>
    button("Use it", "PUT", "/exits/used", `Internet traffic goes through ${row.name}`, () => ({
      node: row.node,
      or_direct: direct.checked,
    }));
  const direct = h("input", { type: "checkbox" });
  open(
    "Exits",
    [
      h(
        "p",
        {},
        "An exit carries the traffic of this host to the internet. While it is gone, that traffic is blocked.",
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
          ? button("Be no exit any more", "DELETE", "/exits/own", "This host is no exit any more")
          : button("Offer this host as an exit", "PUT", "/exits/own", "This host is an exit for the other members"),
      ),
    ],
    null,
  );
}
