// The tab "Names": lists the names that admins have given in a mesh, and changes them.

import { choice, field, form, requestButton } from "./dialog.js";
import { table } from "./lookups.js";
import { card, hint, liveList } from "./panel.js";
import { h } from "./words.js";

const STATES = {
  active: "in use",
  "not-accepted": "not accepted",
  "needs-dns": "needs DNS",
  "not-found": "not found",
  unchecked: "not checked yet",
  "not-served": "only for devices",
  "no-target": "its target is gone",
  endpoint: "kept by a member's endpoint",
};

const pathOf = (mesh, kind, name) => `/meshes/${mesh.id}/${kind}/${encodeURIComponent(name)}`;

export function showNames(context) {
  const { client, mesh } = context;
  const list = liveList((answer) => nameList(context, answer));
  return {
    parts: [card(`Names in ${mesh.name}`, list.element), card("Add a name", nameForm(context))],
    refresh: async () => list.show(await client.get(`/meshes/${mesh.id}/names`)),
  };
}

function nameList({ client, world, mesh, changed }, { names, accepted, notes, warnings = [], older_members: older }) {
  const rows = names.map(({ name, target, forwarded, servers = [target], site, state }) => ({
    name,
    target: forwarded ? `DNS server ${servers.join(", ")}` : target,
    site,
    here: STATES[state] ?? state,
  }));
  // The dot marks a full name: the forwarded domain `lan` is not the label `lan`.
  const removeButton = ({ name }) =>
    requestButton(
      "Remove",
      () => client.request("DELETE", pathOf(mesh, "names", `${name}.`)),
      () => changed(`${name} was removed`),
    );
  return [
    h(
      "p",
      {},
      "Every machine has its own name. Admins can give further names to members, and to machines in shared networks.",
    ),
    rows.length ? table(rows, ["name", "target", "site", "here"], removeButton) : hint("No names have been given."),
    accepted.length && hint(`${world.ownName} accepts names in ${accepted.join(", ")}.`),
    older.length && hint(`The older version of smegmesh on ${older.join(", ")} does not know these names.`),
    warnings.map(hint),
    notes.map((note) => hint(`${note.message}: ${note.hint}`)),
  ];
}

function nameForm({ client, mesh, changed }) {
  const input = (name, placeholder, required) => h("input", { name, placeholder, required, autocomplete: "off" });
  const fields = [
    field("Name", input("name", "wiki", true), "A label, or a full name such as *.lab.example.org or office.lan."),
    field("Target", input("target", "web", true), "A member, or an address in a shared network."),
    field(
      "The target is",
      choice("kind", [
        ["names", "the machine with this name"],
        ["forwarded-domains", "the DNS server of this domain"],
      ]),
    ),
    field("Second server", input("second", "", false), "Only for a DNS server. Both servers may end in :PORT."),
    field("Site", input("site", "", false), "If several sites have that address, or the DNS server is a member."),
    h("label", { class: "check" }, h("input", { name: "replace", type: "checkbox" }), "Replace the present target"),
  ];
  return form(fields, "Add", async ({ name, target, kind, second, site, replace }, element) => {
    if (second && kind === "names") throw new Error("Only a forwarded domain can have a second server.");
    const body = { target, site: site || null, replace: !!replace, ...(second && { second }) };
    const added = await client.request("PUT", pathOf(mesh, kind, name), body);
    const sentences = [
      `${added.name} was added`,
      added.domain && `Each host has to accept ${added.domain}`,
      ...(added.warnings ?? []).map((warning) => `Warning: ${warning}`),
    ];
    element.reset();
    changed(sentences.filter(Boolean).join(". "));
  });
}
