// The card "Alerts" of the settings: shows the webhook of this machine, and sets it up. Only the API token may change it.

import { choice, close, field, open } from "./dialog.js";
import { readable } from "./names.js";
import { button, hint } from "./panel.js";
import { count, h, plural, splitWords } from "./words.js";

const MAX_NAMED = 20;
const FORMATS = Object.entries({ "": "Automatic", text: "Text", json: "JSON" });
const NEW_WEBHOOK = { after: 180, watch: [], ignore: [], direct: false };
const NEEDS_TOKEN =
  "A webhook would outlast this browser's sign-in, so only a browser with the API token can change alerts.";

export const fetchWebhooks = async (client, mesh) => (await client.get(`/notify?mesh=${mesh.id}`)).webhooks;

export function alertState(context, [webhook]) {
  const { client, world, mesh } = context;
  if (!webhook) {
    const command = `sudo smeg-cli notify add ${readable(mesh.name)} URL`;
    return [
      hint(`${world.ownName} sends no alerts when a machine or a service goes offline.`),
      client.hasApiToken
        ? h("p", { class: "beside" }, button("Set up alerts…", () => setUp(context, NEW_WEBHOOK)))
        : hint(`${NEEDS_TOKEN} Or run \`${command}\` on ${world.ownName}.`),
    ];
  }
  const { host, format, after, direct, watched, services, error } = webhook;
  const subjects = [...watched, ...services];
  const facts = {
    Webhook: `${host} (${format})`,
    After: `${delay(after)} offline`,
    "Kill switch": direct ? "alerts bypass it" : "alerts wait while it blocks",
    Watched: names(watched) || "nobody",
    Services: names(services),
    "Reported offline": names(subjects.filter((one) => one.reported)),
    "Not reported yet": names(subjects.filter((one) => one.offline && !one.reported)),
    "Last error": error,
  };
  const known = Object.entries(facts).filter(([, value]) => value);
  return [
    h(
      "dl",
      {},
      known.flatMap(([name, value]) => [h("dt", {}, name), h("dd", {}, value)]),
    ),
    controls(context, webhook),
  ];
}

function controls(context, webhook) {
  const { client, world } = context;
  if (webhook.configured) return hint(`The key \`notify\` in the configuration of ${world.ownName} sets these alerts.`);
  if (!client.hasApiToken) return hint(`${NEEDS_TOKEN} Or use \`smeg-cli notify\` on ${world.ownName}.`);
  const change = button("Change…", () => setUp(context, webhook));
  return h("p", { class: "beside" }, change, button("Turn off…", () => turnOff(context), "danger"));
}

function setUp({ client, world, mesh, changed }, webhook) {
  const input = (name, value, more) => h("input", { name, value, autocomplete: "off", autocapitalize: "none", ...more });
  const selectors = (name) => input(name, readable(webhook[name].join(", ")));
  const url = input("url", "", { type: "url", required: true, placeholder: "https://…" });
  const after = webhook.after % 60 ? `${webhook.after}s` : `${webhook.after / 60}m`;
  const direct = h("input", { name: "direct", type: "checkbox", checked: webhook.direct });
  const fields = [
    h("p", {}, `${world.ownName} posts to this webhook when a machine or a service goes offline. It cannot report itself.`),
    field("Webhook URL", url, `Such as one of ntfy or Slack. It is a secret, so each change asks for it again.`),
    field("Offline for", input("after", after, { required: true }), "Such as 90s or 10m."),
    field("Watch only (optional)", selectors("watch"), "Machines or tag:NAME. By default, all permanent members."),
    field("Ignore (optional)", selectors("ignore")),
    field("Format", choice("format", FORMATS, webhook.automatic_format ? "" : webhook.format)),
    h("label", { class: "check" }, direct, "Bypass the kill switch; the webhook then sees this machine's own address"),
  ];
  open("Alerts", fields, "Send a test, and save", async (values) => {
    const body = {
      ...values,
      watch: splitWords(values.watch),
      ignore: splitWords(values.ignore),
      format: values.format || null,
      direct: direct.checked,
    };
    const answer = await client.request("PUT", `/meshes/${mesh.id}/notify`, body);
    close();
    const outcome = answer.changed ? "The alerts are saved" : "The alerts were already like this";
    changed(`${answer.webhook.host} has accepted a test message. ${outcome}`);
  });
}

function turnOff({ client, world, mesh, changed }) {
  const send = async () => {
    const answer = await client.request("DELETE", `/meshes/${mesh.id}/notify`);
    close();
    changed(answer.changed ? "The alerts are off" : "The alerts were already off");
  };
  open("Turn off the alerts?", [h("p", {}, `${world.ownName} forgets the webhook's URL.`)], "Turn off", send, true);
}

const delay = (seconds) => (seconds % 60 ? plural(seconds, "second") : plural(seconds / 60, "minute"));

function names(members) {
  const shown = members.slice(0, MAX_NAMED).map((one) => readable(one.name));
  const omitted = members.length - shown.length;
  return shown.join(", ") + (omitted ? ` and ${count(omitted)} more` : "");
}
