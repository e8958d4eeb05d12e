// The card "Alerts" of the settings. It only shows the state: a signed-in browser may not change the webhook.

import { readable } from "./names.js";
import { hint } from "./panel.js";
import { count, h, plural } from "./words.js";

const MAX_NAMED = 20;

export const fetchWebhooks = async (client, mesh) => (await client.get(`/notify?mesh=${mesh.id}`)).webhooks;

export function alertState(world, mesh, webhooks) {
  if (!webhooks.length) {
    const command = `sudo smeg-cli notify add ${readable(mesh.name)} URL`;
    return [hint(`${world.ownName} sends no alerts. To hear when a machine goes offline, run \`${command}\` there.`)];
  }
  const [{ host, format, after, watched, services, error, configured }] = webhooks;
  const subjects = [...watched, ...services];
  const facts = {
    Webhook: `${host} (${format})`,
    After: `${delay(after)} offline`,
    Watched: names(watched) || "nobody",
    Services: names(services),
    "Reported offline": names(subjects.filter((one) => one.reported)),
    "Not reported yet": names(subjects.filter((one) => one.offline && !one.reported)),
    "Last error": error,
  };
  const known = Object.entries(facts).filter(([, value]) => value);
  const means = configured ? "the configuration key `notify`" : "`smeg-cli notify`";
  return [
    h(
      "dl",
      {},
      known.flatMap(([name, value]) => [h("dt", {}, name), h("dd", {}, value)]),
    ),
    hint(`${world.ownName} sends these alerts. Change them there, with ${means}.`),
  ];
}

const delay = (seconds) => (seconds % 60 ? plural(seconds, "second") : plural(seconds / 60, "minute"));

function names(members) {
  const shown = members.slice(0, MAX_NAMED).map((one) => readable(one.name));
  const omitted = members.length - shown.length;
  return shown.join(", ") + (omitted ? ` and ${count(omitted)} more` : "");
}
