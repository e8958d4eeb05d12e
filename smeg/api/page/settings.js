// The tab "Settings": this machine, its meshes, and the admins, join tokens, alerts and IPv4 setting of one mesh.

import { alertState, fetchWebhooks } from "./alerts.js";
import { requestButton } from "./dialog.js";
import * as dialogs from "./dialogs.js";
import { tokenList } from "./invitations.js";
import { ipv4Setting } from "./ipv4.js";
import { lookUpForm } from "./lookups.js";
import { adminList } from "./members.js";
import { button, card, hint, liveList } from "./panel.js";
import { rename } from "./profile.js";
import { h } from "./words.js";

export function showSettings(context) {
  const { client, world, mesh, changed } = context;
  const machine = liveList(() => thisMachine(context));
  const admins = liveList((answer) => adminList(client, world, mesh, answer, changed));
  const tokens = liveList((answer) => tokenList(client, mesh, answer, changed));
  const alerts = liveList((webhooks) => alertState(context, webhooks));
  const ipv4 = liveList((shares) => ipv4Setting(client, shares, mesh.id, changed));
  const ofMesh = mesh && [
    card(
      "Admins",
      hint(`Admins invite and evict machines. Keep two in ${mesh.name}, in case one is lost.`),
      admins.element,
    ),
    card("Join tokens", hint("The valid tokens that this machine knows."), tokens.element),
    card("Alerts", alerts.element),
    card("IPv4", ipv4.element),
  ];
  return {
    parts: [
      card("This machine", machine.element),
      ...(ofMesh ?? []),
      card("Diagnostics", lookUpForm(client, mesh?.id)),
    ],
    async refresh() {
      machine.show([world.ownName, world.meshes.map((one) => one.name)]);
      if (!mesh) return;
      const fill = async (list, path) => list.show(await client.get(path));
      const path = `/meshes/${mesh.id}`;
      await Promise.all([
        fill(admins, `${path}/admins`),
        fill(tokens, `${path}/tokens`),
        fetchWebhooks(client, mesh).then(alerts.show),
        fill(ipv4, "/shares"),
      ]);
    },
  };
}

function thisMachine({ client, world, mesh, changed, signOut }) {
  const reload = requestButton(
    "Reload the configuration",
    () => client.request("POST", "/reload"),
    ({ changed: keys, restart: later, warnings }) => {
      const text = keys.length ? `Changed: ${keys.join(", ")}` : "Nothing has changed";
      const restart = later.length ? [`These need a restart: ${later.join(", ")}`] : [];
      changed([text, ...restart, ...warnings].join(". "));
    },
  );
  const names = world.meshes.map((one) => one.name).join(", ");
  const facts = { Name: world.ownName, Version: world.status.version, Meshes: names || "none" };
  return [
    h(
      "dl",
      {},
      Object.entries(facts).flatMap(([name, value]) => [h("dt", {}, name), h("dd", {}, value)]),
    ),
    h(
      "p",
      { class: "beside" },
      mesh && button("Rename…", () => rename(client, world, world.self, changed)),
      reload,
      button("Sign out", () => client.signOut().then(signOut)),
    ),
    h(
      "p",
      { class: "beside" },
      client.hasApiToken && button("Create a mesh…", () => dialogs.makeMesh(client, world, changed)),
      client.hasApiToken && button("Join a mesh…", () => dialogs.join(client, world, changed)),
      mesh && button("Leave a mesh…", () => dialogs.leave(client, world, mesh.id, changed), "danger"),
    ),
  ];
}
