// The columns of the table of machines.

import { readable } from "./names.js";
import { glyph, kindOf } from "./signs.js";
import { bytes, collator, h, path, statusWords } from "./words.js";

const text = (value) => ({ value: (line) => value(line.row, line) ?? "", compare: collator.compare });
const number = (value) => ({ value: (line) => value(line.row), compare: (one, other) => one - other });
const traffic = (name) => ({ ...number((row) => row[name]), cell: ({ row }) => [bytes(row[name])], kind: "number" });
const mark = (words, kind = "") => h("span", { class: `mark ${kind}` }, words);

// Sorts the machines that are online first, and the others by how long ago they were seen.
const absence = (row) => {
  if (row.presence === "online") return row.status === "online" ? 0 : 1;
  return row.last_seen ? 2 + Math.max(0, Date.now() / 1000 - row.last_seen) : Number.MAX_SAFE_INTEGER;
};

// `isWanted` gets all lines, and says whether the column is shown. `cell` makes the content, if that is not the value.
export const COLUMNS = [
  { name: "name", title: "Name", ...text((row) => row.name), cell: nameCell },
  {
    name: "mesh",
    title: "Mesh",
    ...text((row, line) => line.mesh.name),
    isWanted: (lines) => lines.some((line) => line.mesh !== lines[0].mesh),
  },
  { name: "address", title: "Address", ...text((row) => row.ipv4 ?? row.address), kind: "mono" },
  {
    name: "state",
    title: "Last seen",
    ...number(absence),
    cell: ({ node, row }) => [glyph(kindOf(node), row.status), h("span", {}, statusWords(row))],
  },
  {
    name: "tags",
    title: "Tags",
    ...text((row) => readable(row.tags.join(", "))),
    cell: ({ row }) => row.tags.map((tag) => mark(readable(tag), "tag")),
  },
  {
    name: "shares",
    title: "Shares",
    ...text((row) => row.shares.join(", ")),
    kind: "mono",
    isWanted: (lines) => lines.some((line) => line.row.shares.length),
  },
  { name: "path", title: "Path", ...text(path) },
  { name: "received", title: "Received", ...traffic("received") },
  { name: "sent", title: "Sent", ...traffic("sent") },
];

function nameCell({ row, marks }) {
  return [
    row.name,
    row.alias ? h("small", { title: "its alias" }, row.alias) : null,
    // Shared networks have a column.
    ...marks.filter((one) => one !== "sharing").map((one) => mark(one === "self" ? "this machine" : one, one)),
    row.outdated?.length ? mark("needs a new file", "outdated") : null,
  ];
}
