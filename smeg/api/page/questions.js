// What this machine can ask a member, and the words for why there is no answer. `row` is a member's row in one mesh.

import { readable } from "./names.js";
import { ago, statusWords } from "./words.js";

export const MAX_ASKED_UNBIDDEN = 100; // In a larger mesh, all members are asked only on request.

export const memberPath = (row) => `/meshes/${row.mesh}/members/${row.node}`;
export const reportPath = (row) => `${memberPath(row)}/report`;
export const usersPath = (row, query) => `${memberPath(row)}/users?${new URLSearchParams(query)}`;
export const connectionsPath = (row) => `${memberPath(row)}/connections`;

// By the field `answer` of a report, or by the code of an error without its `peer-`.
const NO_ANSWER = {
  offline: "is offline",
  "too-old": "runs a version of smegmesh that cannot be asked",
  refused: "is set not to answer admins",
  unanswered: "has not answered",
  "not-recorded": "does not record connections",
};

// Why the member cannot be asked, or null if it can.
export function obstacle(world, row) {
  const name = readable(row.name);
  if (row.self) return null;
  if (!world.ownRow(row.mesh)?.admin) return `only an admin can ask ${name}`;
  if (row.status === "daemon-down") return `the daemon of ${name} is not running`;
  if (row.status === "unknown") return `${world.ownName} has not heard from ${name}`;
  return row.state === "alive" ? null : `${name} is ${statusWords({ status: row.status })}`;
}

// Why an answer of answers.js says nothing, or null if it does.
export function silence(row, { value, error }) {
  const code = error ? error.code?.replace(/^peer-/, "") : value.answer;
  if (NO_ANSWER[code]) return `${readable(row.name)} ${NO_ANSWER[code]}`;
  return error ? error.message : null;
}

export const since = (at) => ago(Date.now() / 1000 - at);
