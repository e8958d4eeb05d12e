// Events as sentences. The API has a code for each kind, a name, and details as text.

import { readable } from "./names.js";

// For each kind of event: the sentence, and its tone. NAME is the machine. A later daemon may send other kinds.
const EVENTS = {
  joined: ["NAME joined MESH", "good"],
  back: ["NAME is online again", "good"],
  pruned: ["NAME went offline"],
  "daemon-down": ["The daemon on NAME is down", "warning"],
  left: ["NAME left MESH"],
  gone: ["NAME is no longer a member"],
  evicted: ["NAME was evicted", "bad"],
  forgotten: ["NAME was forgotten"],
  hidden: ["The ephemeral member NAME is offline, and no longer listed"],
  expired: ["The access of NAME expired", "warning"],
  orphaned: ["NAME is no longer a member, because its admission was revoked", "warning"],
  usurping: ["NAME was excluded, because it uses another member's key", "bad"],
  quarantined: ["NAME was quarantined", "warning"],
  leader: ["NAME became the leader"],
  path: ["The connection to NAME changed"],
  relay: ["The relay NAME was compared with the standby relay"],
  route: ["A route changed"],
  uplink: ["The health check of this machine changed"],
  problem: ["A problem began", "bad"],
  solved: ["A problem was resolved", "good"],
  "mesh-known": ["The daemon loaded MESH"],
  "mesh-works": ["MESH is up on this machine", "good"],
  "mesh-ended": ["MESH stopped on this machine", "warning"],
  "device-added": ["The device NAME was added", "good"],
  "device-connected": ["The device NAME connected", "good"],
  "device-renewed": ["The device NAME got a new key"],
  "device-disabled": ["The device NAME was disabled"],
  "device-enabled": ["The device NAME was enabled"],
  "device-expired": ["The device NAME expired", "warning"],
  "device-extended": ["The access of the device NAME was extended"],
  "device-removed": ["The device NAME was removed"],
};

// Returns {parts, detail, tone}. `parts` are texts, and {name, isSubject} for each name.
export function eventSentence({ kind, name, mesh, text }) {
  const [template, tone] = EVENTS[kind] ?? [`NAME: ${kind}`];
  // An event about many machines, or about none, has only its text.
  if (!name && text && template.includes("NAME")) return { parts: [readable(text)], detail: "", tone };
  // The details of the machine have its address.
  const detail = ["joined", "mesh-works", "mesh-known"].includes(kind) ? "" : text;
  return {
    parts: filled(template, { NAME: name || "an unknown machine", MESH: mesh }),
    detail: readable(detail),
    tone,
  };
}

const filled = (template, names) =>
  template
    .split(/(NAME|MESH)/)
    .map((part, index) => (index % 2 ? { name: readable(names[part]), isSubject: part === "NAME" } : part));
