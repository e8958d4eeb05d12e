// The tab "History": the changes that admins and members have signed, and the recent events on this node.

import { card, empty, hint, liveList } from "./panel.js";
import { readable } from "./names.js";
import { entry, eventEntries } from "./timeline.js";
import { commands, count, h } from "./words.js";

const SHOWN = 100; // the most entries in each list
const MAX_AGE = 60_000; // milliseconds after which the entries are fetched again, even if there was no event
const AGE_PER_ENTRY = 100; // the same for a short history, which costs little

export function showHistory({ client, world, mesh, choose }) {
  const events = h("ol", { id: "events", class: "timeline" });
  const search = h("input", { type: "search", placeholder: "Search changes", "aria-label": "Search changes" });
  const list = liveList(entryList);
  let history = { entries: [], missing: 0 };
  let fetched = { at: -MAX_AGE, newest: null };
  const showEntries = () => list.show([history.missing, matching(history.entries, search.value)]);
  search.addEventListener("input", showEntries);
  return {
    parts: [
      card("Audit log", hint(`The signed changes in ${mesh.name}.`), search, list.element),
      card("Recent events", hint(`What ${world.ownName} has seen since its daemon started.`), events),
    ],
    async refresh() {
      const newest = world.events[0];
      // The history of a large mesh is long, and every signature in it is checked.
      const maxAge = Math.min(MAX_AGE, AGE_PER_ENTRY * history.entries.length);
      const { ownChanges } = world;
      const isSame = newest === fetched.newest && ownChanges === fetched.ownChanges;
      if (isSame && performance.now() - fetched.at < maxAge) return;
      const items = eventEntries(world, world.events.slice(0, SHOWN), choose);
      const isNew = newest !== fetched.newest;
      if (isNew) events.replaceChildren(...(items.length ? items : [h("li", {}, hint("No events yet."))]));
      history = await client.get(`/meshes/${mesh.id}/history`);
      fetched = { at: performance.now(), newest, ownChanges };
      showEntries();
    },
  };
}

// The entries that contain the text, newest first. Ids are not shown, but they are found.
function matching(entries, text) {
  const words = ({ what, id, signer, sentence }) => [readable(sentence), what, id, signer].join("\n").toLowerCase();
  const found = entries.filter((row) => words(row).includes(text.trim().toLowerCase()));
  return found.reverse().sort((one, other) => other.at - one.at);
}

const toneOf = ({ what }) => (what.endsWith("evicted") ? "bad" : "");

const entryList = ([missing, rows]) => [
  missing && h("p", { class: "wrong" }, `Entries that an admin has listed are missing here: ${count(missing)}`),
  rows.length
    ? h(
        "ol",
        { class: "timeline" },
        rows.slice(0, SHOWN).map((row) => entry(row.at, { parts: commands(row.sentence), tone: toneOf(row) })),
      )
    : empty("No change matches."),
  rows.length > SHOWN && hint(`These are the latest ${SHOWN} of ${count(rows.length)} changes. Search for older ones.`),
];
