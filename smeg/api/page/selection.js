// Tags, evicts or forgets several machines. Each machine gets its own request, and every failure is reported.

import { cancellations, cautions, checkRemovable, evictionWarnings } from "./access.js";
import { allowCancel, choice, close, closeWithout, dialogElement, field, open, whileSending } from "./dialog.js";
import { readable } from "./names.js";
import { hint } from "./panel.js";
import { byId, collator, commands, count, errorText, h, plural, sleep, splitWords } from "./words.js";

const PAUSE = 40; // milliseconds between two machines, to stay below the API's limit of 50 requests a second

// The bar that is shown while machines are selected in the table.
export function showSelection(client, table, changed) {
  const bar = byId("selection");
  const { selectedLines: lines, shown } = table;
  bar.hidden = !lines.length;
  byId("chips").hidden = lines.length > 0;
  bar.querySelector("[role=status]").textContent = `${count(lines.length)} selected`;
  const finish = (done, text) => {
    table.select(done, false);
    changed(text);
  };
  bar.onclick = ({ target }) => {
    const action = target.dataset.action;
    if (action === "all") table.select(shown, true);
    else if (action === "none") table.select(lines, false);
    else ({ tag, evict, forget })[action]?.(client, lines, finish);
  };
}

// A line is {row, mesh}. `finish` gets the lines for which the action has worked, and a sentence about them.

export function tag(client, lines, finish) {
  const fields = [
    names(lines),
    field("Tags", h("input", { name: "tags", required: true, placeholder: "server …", autocomplete: "off" })),
    field(
      "Action",
      choice("how", [
        ["grants", "Add these tags"],
        ["revocations", "Remove these tags"],
      ]),
      "Other tags stay. Access rules can refer to tags.",
    ),
  ];
  open(`Change the tags of ${subject(lines)}`, fields, "Save", ({ tags, how }, form) =>
    forEach(lines, form, "Changed the tags of", finish, async ({ row }) => {
      if (how === "revocations") checkRemovable(row, splitWords(tags));
      const body = { node: idOf(row), tags: splitWords(tags) };
      const answer = await client.request("POST", `/meshes/${row.mesh}/${how}`, body);
      return { ...answer, remarks: cancellations(answer).map((sentence) => `${sentence}.`) };
    }),
  );
}

function evict(client, lines, finish) {
  const number = String(lines.length);
  const fields = [
    names(lines),
    h(
      "p",
      {},
      "Evicted machines lose their connections, and cannot rejoin with their current keys. You cannot undo this.",
    ),
    field("Reason (visible to all members)", h("input", { name: "reason", maxlength: 200, placeholder: "lost" })),
    field(
      `Type the number of machines, ${number}`,
      h("input", { name: "number", required: true, autocomplete: "off" }),
    ),
  ];
  const evictOne = async ({ row }, reason) => {
    if (row.self) throw new Error("This machine serves the web UI. It can leave the mesh under Settings");
    const { losses, stale = [] } = await client.get(`/meshes/${row.mesh}/losses?node=${idOf(row)}`);
    const warning = [...losses, ...stale].map((loss) => loss.message).join("; ");
    const button = row.added_here ? "Remove…" : "Evict…";
    if (warning) throw new Error(`${warning}. To continue anyway, click its row and press ${button}`);
    const answer = await client.request("POST", `/meshes/${row.mesh}/evictions`, { node: idOf(row), reason });
    return { ...answer, remarks: evictionWarnings(answer).map(errorText) };
  };
  const send = (values, form) => {
    if (values.number.trim() !== number) throw new Error(`The number does not match. Type ${number}.`);
    return forEach(lines, form, "Evicted", finish, (line) => evictOne(line, values.reason));
  };
  open(`Evict ${subject(lines)}?`, fields, "Evict", send, true);
  const rows = lines.map(({ row }) => row);
  closeWithout(rows, `${subject(lines)} had already left or been evicted`);
}

export function forget(client, lines, finish) {
  const preview = h("div", { role: "status" });
  const fields = [
    names(lines),
    h("p", {}, "Forgetting removes offline machines from the lists. A machine reappears if it comes back online."),
    preview,
  ];
  const ask = (row, more) => client.request("POST", `/meshes/${row.mesh}/forgotten`, { node: row.node, ...more });
  const forgetOne = async ({ row }) => {
    if (row.role === "phone") throw new Error("A device cannot be forgotten. Remove or evict it");
    if (!row.self && row.status === "online") throw new Error("It is online");
    const answer = await ask(row);
    return { ...answer, remarks: answer.warnings.map(errorText) };
  };
  const send = (values, form) => forEach(lines, form, "Forgot", finish, forgetOne);
  open(`Forget ${subject(lines)}?`, fields, "Forget", send, true);
  whileSending(dialogElement().querySelector("[type=submit]"), async () => {
    const isCancelled = allowCancel(preview.closest("form"));
    for (const { row } of lines.filter(({ row }) => row.role !== "phone" && row.status !== "online")) {
      if (isCancelled()) break;
      const { warnings } = await ask(row, { dry_run: true }).catch((error) => ({ warnings: [error] }));
      preview.append(...cautions(warnings));
      await sleep(PAUSE);
    }
  });
}

// Calls `act` for one line after the other, until the user closes the form. `act` returns {changed, remarks}.
async function forEach(lines, form, verb, finish, act) {
  const [done, failures, remarks] = [[], [], new Set()];
  const progress = h("p", { class: "hint" });
  form.append(progress);
  const isCancelled = allowCancel(form);
  let changes = 0;
  for (const line of lines) {
    if (isCancelled()) break;
    progress.textContent = `${count(done.length + failures.length + 1)} of ${count(lines.length)} …`;
    try {
      const answer = await act(line);
      for (const remark of answer.remarks ?? []) remarks.add(remark);
      if (answer.changed) changes++;
      done.push(line);
    } catch (error) {
      const isAboutForm = Object.keys(error.fields ?? {}).some((name) => form.elements[name]);
      if (isAboutForm && !done.length) {
        progress.remove();
        throw error;
      }
      failures.push(h("li", {}, h("b", {}, nameOf(line, lines)), ": ", commands(errorText(error))));
    }
    await sleep(PAUSE);
  }
  const which = changes === lines.length ? subject(lines) : `${count(changes)} of ${plural(lines.length, "machine")}`;
  const summary = changes || failures.length ? `${verb} ${which}` : "Nothing has changed";
  const report = [
    failures.length ? h("ul", { class: "failures wrong", role: "alert" }, failures) : null,
    [...remarks].map(hint),
  ];
  if (failures.length || remarks.size) open(summary, report, null);
  else if (!isCancelled()) close();
  finish(done, summary);
}

const idOf = (row) => (row.role === "phone" ? row.address : row.node);

const nameOf = ({ row, mesh }, lines) =>
  readable(row.name) + (lines.some((line) => line.mesh.id !== mesh.id) ? ` in ${mesh.name}` : "");

const subject = (lines) => (lines.length === 1 ? nameOf(lines[0], lines) : plural(lines.length, "machine"));

// The names of several machines, with a paragraph for each mesh.
function names(lines) {
  if (lines.length < 2) return null;
  const meshes = new Map(lines.map(({ mesh }) => [mesh.id, mesh.name]));
  const paragraphs = [...meshes].map(([id, name]) => {
    const inMesh = lines.filter((line) => line.mesh.id === id).map((line) => readable(line.row.name));
    return h("p", {}, meshes.size > 1 ? h("b", {}, `In ${name}: `) : null, inMesh.sort(collator.compare).join(", "));
  });
  return h("div", { class: "names", tabindex: "0" }, paragraphs);
}
