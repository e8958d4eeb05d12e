// The web UI's words for errors, chosen by their codes. The API's own hints are never shown with an error, because they
// name options, commands and routes.

const NOT_RUNNING = ["smeg-node is not running on the machine that serves this web UI", "it has to be started there"];
export const BY_REACH = "set 'May reach' under 'Add a person' in the tab People";

// For each code: a message in place of the API's, or null, and a hint.
const WORDS = {
  "no-connection": [null, "check the tunnel, the access rules, and that smeg-api is running"],
  "daemon-not-running": NOT_RUNNING,
  "daemon-stopped": NOT_RUNNING,
  down: NOT_RUNNING,
  "no-permission": ["smeg-api has no permission to use smeg-node", "it has to be installed again on that machine"],
  timeout: ["smeg-node did not answer in time", "a change may still take effect, so look before you repeat it"],
  "alias-taken": [null, "choose another alias"],
  "device-expired": [null, "extend its access first"],
  "no-token": ["the token is not valid", "check that it was copied whole, and that no character has changed"],
  "too-many-requests": [null, "wait a second"],
  "not-ready": [null, "try again in a moment"],
  "mesh-not-ready": [null, "try again in a moment"],
  busy: [null, "try again in a moment"],
  "needs-api-token": [null, "sign in with the API token"],
  internal: [null, "please report this"],
  "not-an-admin": [null, "use the web UI of an admin"],
  "set-in-configuration": [null, "it can be changed only in that file"],
  "name-taken": [null, "choose another name"],
  "too-many-names": [null, "remove some in the tab DNS"],
  "not-delivered": [null, "keep the machine that serves this web UI running and connected until it is"],
  "not-synced": [null, "try again when the machine that serves this web UI is connected"],
  "rules-on-trial": [null, "keep them or roll them back in the tab Rules"],
  "rules-not-enforced": [null, "the tab Rules shows who enforces them"],
  "rules-not-everywhere": [null, "the tab Rules shows who enforces the rules"],
  "no-root-key": [null, "add the admin on the command line, which asks for the recovery code"],
  "no-rules": [null, `to limit a guest, ${BY_REACH}`],
  "reach-needed": [null, `${BY_REACH}, or write access rules first`],
  "member-needed": [null, "accept that above, or add a phone instead, which gets only a WireGuard file"],
  "lasts-needed": [null, "choose a value for 'Access lasts'"],
  "token-expired": [null, "ask an admin for a new invitation"],
  "peer-unanswered": [null, "check that it is online, and try again"],
};

// Takes and returns {code, message, hint, fields}. `fields` has what is wrong with each field of the request.
export function inPageWords({ code, message, fields = {} }) {
  const [own, hint = ""] = WORDS[code] ?? [];
  return { code, message: own ?? (Object.values(fields).join("; ") || message), hint, fields };
}

// A warning keeps the API's hint if the web UI has none, because it may be about a job for the command line.
export const warningInPageWords = (warning) => ({ ...warning, hint: WORDS[warning.code]?.[1] ?? warning.hint });

// Typed text as a segment of a request's path. Even if encoded, a slash or only dots would lead to another operation.
export function pathSegment(field, text) {
  if (/\/|^\.{0,2}$/.test(text)) throw fieldError(field, `'${text}' is not a name`);
  return encodeURIComponent(text);
}

// An error that the web UI finds itself. A form shows it at the field of that name.
export const fieldError = (name, message) => Object.assign(new Error(message), { fields: { [name]: message } });
