// The tab "History": what this node has noticed lately, and the changes that admins and members have signed.

import { showEvents } from "./detail.js";
import { table } from "./lookups.js";
import { readable } from "./names.js";
import { card, hint, liveList } from "./panel.js";
import { count, h } from "./words.js";

const SHOWN = 100; // the most entries in the table
const SHORT = 12; // characters of an id that are shown if there is no name
const MAX_AGE = 60_000; // milliseconds after which the entries are fetched again, even if there was no event

export function showHistory({ client, world, mesh, choose }) {
  const events = h("ol", { id: "events" });
  const search = h("input", { type: "search", placeholder: "Find a change", "aria-label": "Find a change" });
  const list = liveList(entryList);
  let history = { entries: [], missing: 0 };
  let fetched = { at: -MAX_AGE, newest: null };
  const showEntries = () => list.show([history.missing, matching(history.entries, search.value)]);
  search.addEventListener("input", showEntries);
  return {
    parts: [card(`Changes in ${mesh.name}`, search, list.element), card(`What ${world.ownName} has noticed`, events)],
    async refresh() {
      const newest = world.events[0];
      // The history of a large mesh is long, and every signature in it is checked.
      if (newest === fetched.newest && performance.now() - fetched.at < MAX_AGE) return;
      showEvents(events, world.events, choose);
      history = await client.get(`/meshes/${mesh.id}/history`);
      fetched = { at: performance.now(), newest };
      showEntries();
    },
  };
}

// The entries that contain the text, newest first.
function matching(entries, text) {
  const rows = entries.map(({ at, what, name, id, by, signer, detail }) => ({
    time: at || null,
    what,
    who: readable(name) || id.slice(0, SHORT),
    signed_by: readable(by) || signer.slice(0, SHORT),
    detail,
  }));
  const found = rows.filter((row) => Object.values(row).join("\n").toLowerCase().includes(text.trim().toLowerCase()));
  return found.reverse().sort((one, other) => other.time - one.time);
}

const entryList = ([missing, rows]) => [
  missing && h("p", { class: "wrong" }, `An admin has listed entries that this node lacks: ${count(missing)}`),
  rows.length
    ? table(rows.slice(0, SHOWN), ["time", "what", "who", "signed_by", "detail"])
    : hint("No change matches."),
  rows.length > SHOWN && hint(`These are the latest ${SHOWN} of ${count(rows.length)} changes. Search for older ones.`),
];
