// The web UI changes only the machine that serves it. For another one it grants the permission, and shows the command.

import { choice, field, secret, setOptions } from "./dialog.js";
import { readable } from "./names.js";
import { collator } from "./words.js";

const quoted = (word) => (/^[\p{L}\p{N}./:_-]+$/u.test(word) ? word : `'${word.replaceAll("'", "'\\''")}'`);

export function showCommand(name, words, explanation) {
  const command = ["sudo", "smeg-cli", ...words].map(quoted).join(" ");
  secret(`Run this on ${name}`, "Command", command, null, explanation);
}

// Grants a member the permissions that it lacks, {exit} or {prefixes}, and shows the command that uses them.
export async function allowAndShowCommand(client, row, { exit = false, prefixes = [] }, what, words) {
  const allowed = row.rights?.prefixes ?? [];
  const missing = allowed.includes("::/0") ? [] : prefixes.filter((prefix) => !allowed.includes(prefix));
  if (missing.length || (exit && !row.rights?.exit))
    await client.request("POST", `/meshes/${row.mesh}/grants`, { node: row.node, exit, prefixes: missing });
  showCommand(row.name, words, `${row.name} now has permission to ${what}. Run this command there to start.`);
}

// A field in which the user chooses a member. `other()` returns its row, or null for this machine. `onchange` gets the
// same value. `refresh` lists new members. Only an admin can grant permissions, so others
// can choose only this machine.
export function machineField(world, label, onchange) {
  const select = choice("machine", []);
  const keyOf = (row) => `${row.mesh} ${row.node}`;
  let rows = [];
  const other = () => rows.find((row) => keyOf(row) === select.value) ?? null;
  const refresh = () => {
    const all = world.members.flatMap((node) => [...node.rows.values()]);
    rows = all.filter((row) => !row.self && world.isAdminOf(row.mesh));
    rows.sort((one, next) => collator.compare(one.name, next.name));
    const inMesh = (row) => (world.meshes.length > 1 ? ` in ${world.meshName(row.mesh)}` : "");
    const others = rows.map((row) => [keyOf(row), readable(row.name) + inMesh(row)]);
    setOptions(select, [["", `${world.ownName} (this machine)`], ...others]);
    onchange(other());
  };
  select.addEventListener("change", () => onchange(other()));
  return { element: field(label, select), other, refresh };
}
