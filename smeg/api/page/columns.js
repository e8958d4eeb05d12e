// The columns of the table of machines.

import { copyable } from "./clipboard.js";
import { readable } from "./names.js";
import { dot } from "./signs.js";
import { bytes, collator, h, path, statusWords } from "./words.js";

const text = (value) => ({ value: (line) => value(line.row, line) ?? "", compare: collator.compare });
const number = (value) => ({ value: (line) => value(line.row), compare: (one, other) => one - other });
const traffic = (name) => ({ ...number((row) => row[name]), cell: ({ row }) => [bytes(row[name])], kind: "number" });
const copied = (value) => ({ ...text(value), cell: ({ row }) => (value(row) ? copyable(value(row)) : "") });
const any = (has) => (lines) => lines.some((line) => has(line.row));

// The badges beside a name, by the marks of world.js. The details show the other marks.
const BADGES = {
  unhealthy: "has problems",
  self: "this machine",
  admin: "admin",
  temporary: "temporary",
  exit: "exit node",
  sharing: "subnet router",
  bridge: "bridge",
};
const badge = (words, kind = "") => h("span", { class: `mark ${kind}` }, words);

// Pairs of the words and the class of each badge.
const badgesOf = (marks, row) => [
  ...[...marks].filter((mark) => BADGES[mark]).map((mark) => [BADGES[mark], mark]),
  ...(row.role === "phone" ? [["device"]] : []),
  ...(row.outdated?.length ? [["needs a new configuration", "outdated"]] : []),
];

export const badges = (marks, row) => badgesOf(marks, row).map((pair) => badge(...pair));

// The words with which the web UI describes a machine, for the search.
export const descriptionOf = (marks, row) =>
  [row.status, row.role, ...badgesOf(marks, row).map(([words]) => words)].flatMap((words) => words.split(/[ -]/));

// The pixels that the tags of a row need, roughly: each has a frame, and the cell has a margin.
export const tagsWidth = (row) => row.tags.reduce((sum, tag) => sum + 7 * readable(tag).length + 20, 12);

// Sorts the machines that are online first, and the others by how long ago they were seen.
const absence = (row) => {
  if (row.presence === "online") return row.status === "online" ? 0 : 1;
  return row.last_seen ? 2 + Math.max(0, Date.now() / 1000 - row.last_seen) : Number.MAX_SAFE_INTEGER;
};

// `isWanted` gets all lines, and says whether the column is shown. `cell` makes the content, if that is not the value.
export const COLUMNS = [
  { name: "name", title: "Name", ...text((row) => readable(row.name)), cell: nameCell },
  {
    name: "mesh",
    title: "Mesh",
    ...text((row, line) => line.mesh.name),
    isWanted: (lines) => lines.some((line) => line.mesh !== lines[0].mesh),
  },
  { name: "dns", title: "DNS name", ...copied((row) => row.dnsName), isWanted: any((row) => row.dnsName) },
  { name: "address", title: "IP address", ...copied((row) => row.ipv4 ?? row.address), kind: "mono" },
  {
    name: "state",
    title: "Status",
    ...number(absence),
    cell: stateCell,
  },
  { name: "owner", title: "Owner", ...text((row) => readable(row.owner)), isWanted: any((row) => row.owner) },
  {
    name: "tags",
    title: "Tags",
    ...text((row) => readable(row.tags.join(", "))),
    cell: ({ row }) => row.tags.map((tag) => badge(readable(tag), "tag")),
    isWanted: any((row) => row.tags.length),
  },
  {
    name: "shares",
    title: "Subnets",
    ...text((row) => row.shares.join(", ")),
    kind: "mono",
    isWanted: any((row) => row.shares.length),
  },
  { name: "path", title: "Connection", ...text(path) },
  { name: "received", title: "Received", ...traffic("received") },
  { name: "sent", title: "Sent", ...traffic("sent") },
];

function stateCell({ row }) {
  const extend = row.status === "expired" && h("button", { type: "button", class: "plain link extend" }, "Extend");
  return [dot(row.status), h("span", {}, statusWords(row)), extend];
}

function nameCell({ row, marks }) {
  const alias = row.alias ? h("small", { title: "Alias" }, readable(row.alias)) : null;
  return [readable(row.name), alias, ...badges(marks, row)];
}
