// Chooses the member that carries the internet traffic of this host, and offers this host to the others.

import { open, requestButton } from "./dialog.js";
import { table } from "./lookups.js";
import { h } from "./words.js";

function outcome(name, { problem, notes }) {
  if (problem) return `This host is set to use ${name}, but ${problem.message}`;
  return [`Internet traffic goes through ${name}`, ...notes.map((note) => note.message)].join(", but ");
}

export async function exits(client, changed) {
  const present = await client.get("/exits");
  const { uses, offers, paused_until: pausedUntil, exits: rows } = present;
  const isSet = Boolean(uses || pausedUntil);
  const button = (label, method, path, message) =>
    requestButton(
      label,
      () => client.request(method, path),
      () => changed(message),
    );
  const use = (row) => {
    let result;
    return requestButton(
      "Use it",
      async () => {
        const body = { node: row.node, or_direct: direct.checked, local_names: localNames.checked };
        result = await client.request("PUT", "/exits/used", body);
      },
      () => changed(outcome(row.name, result)),
    );
  };
  const direct = h("input", { type: "checkbox", checked: isSet && present.or_direct });
  const localNames = h("input", { type: "checkbox", checked: isSet && present.local_names });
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
      rows.length
        ? h("label", { class: "check" }, localNames, "Let queries to the local network's DNS server leave directly")
        : null,
      pausedUntil
        ? h("p", { class: "hint" }, `The exit is paused until ${new Date(pausedUntil * 1000).toLocaleTimeString()}.`)
        : null,
      h(
        "p",
        { class: "buttons" },
        isSet ? button("Use no exit", "DELETE", "/exits/used", "Internet traffic leaves this host directly") : null,
        isSet
          ? button("Pause for 5 minutes", "DELETE", "/exits/used?for=5m", "Traffic leaves directly for 5 minutes")
          : null,
        offers
          ? button("Stop being an exit", "DELETE", "/exits/own", "This host is no longer an exit")
          : button("Offer this host as an exit", "PUT", "/exits/own", "This host is an exit for the other members"),
      ),
    ],
    null,
  );
}
