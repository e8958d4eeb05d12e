// The form "Diagnostics", for rarely needed operations. It shows any answer of the API as tables and fields.

import { choice, field, form } from "./dialog.js";
import { capitalized, dateAndTime, h } from "./words.js";

const HIDDEN = new Set(["mesh", "digest", "node", "signer", "public_key", "run", "id"]);
const encode = encodeURIComponent;

// Each question has a title, a function that returns its path, and the label of its input field if it has one.
const QUESTIONS = {
  doctor: ["Check this machine (doctor)", () => "/doctor"],
  routes: ["Routing table", (mesh) => `/routes?mesh=${mesh}`],
  converge: ["Check that all members are in sync", (mesh) => `/meshes/${mesh}/convergence?wait=3`],
  why: ["Trace the path to an address", (mesh, input) => `/why?destination=${encode(input)}`, "Name or address"],
  allowed: [
    "Test a connection against the access rules",
    (mesh, input) => {
      const [source, destination, port = ""] = input.split(/[\s,]+/).map(encode);
      if (!destination) throw new Error("Enter a source and a destination.");
      return `/allowed?source=${source}&destination=${destination}&port=${port}`;
    },
    "Source, destination and port, such as: laptop web-1 443",
  ],
  plan: ["WireGuard interface and pending changes", (mesh) => `/meshes/${mesh}/plan`],
  without: [
    "Preview the removal of a member",
    (mesh, input) => `/meshes/${mesh}/plan?without=${encode(input)}`,
    "Member",
  ],
  query: [
    "Query the members",
    (mesh, input) => `/meshes/${mesh}/query?expression=${encode(input)}`,
    "JMESPath expression",
  ],
  export: ["Export this machine for wg-quick", (mesh) => `/meshes/${mesh}/wg-quick`],
  configuration: ["Configuration template", () => "/configuration"],
  check: ["Check a configuration file", null, "Configuration file"],
  metrics: ["Prometheus metrics", () => "/metrics"],
};

export function lookUpForm(client, mesh) {
  const result = h("div", { class: "answer" });
  const names = Object.entries(QUESTIONS).map(([name, [title]]) => [name, title]);
  const inputField = field("Input", h("textarea", { name: "input", rows: 1, spellcheck: "false" }));
  const pick = choice("question", names, "doctor");
  const adapt = () => {
    const [, , label] = QUESTIONS[pick.value];
    inputField.hidden = !label;
    inputField.firstChild.textContent = label ?? "";
    Object.assign(inputField.querySelector("textarea"), { rows: pick.value === "check" ? 8 : 1, required: !!label });
    result.replaceChildren();
  };
  pick.addEventListener("change", adapt);
  adapt();
  return form([field("Tool", pick), inputField, result], "Run", async ({ question, input }) => {
    const path = QUESTIONS[question][1];
    const answer = path
      ? await client.get(path(mesh, input.trim()))
      : await client.request("POST", "/configuration/check", { text: input });
    result.replaceChildren(...render(answer));
  });
}

// Shows a value of JSON: lists of objects as tables, objects as fields, and long texts as they are.
function render(value) {
  if (Array.isArray(value) && value.length && value.every((one) => one && typeof one === "object"))
    return [table(value)];
  if (!value || typeof value !== "object" || Array.isArray(value)) return [plain(value)];
  const parts = Object.entries(value).filter(([name]) => !HIDDEN.has(name));
  const isLong = ([, one]) =>
    (one && typeof one === "object" && [one].flat().some((each) => each && typeof each === "object")) ||
    String(one).includes("\n");
  const short = parts.filter((part) => !isLong(part));
  const fields = short.flatMap(([name, one]) => [h("dt", {}, heading(name)), h("dd", {}, cell(name, one) || "–")]);
  return [
    fields.length ? h("dl", {}, fields) : null,
    ...parts.filter(isLong).flatMap(([name, one]) => [h("h3", {}, heading(name)), ...render(one)]),
  ].filter(Boolean);
}

// A column is the name of a field, or a pair of that and a heading. `action` makes the last cell of a row.
export function table(rows, columns = filledColumns(rows), action = null) {
  const pairs = columns.map((column) => (Array.isArray(column) ? column : [column, heading(column)]));
  const head = h(
    "tr",
    {},
    pairs.map(([, title]) => h("th", {}, title)),
    action ? h("th", {}) : null,
  );
  const line = (row) =>
    h(
      "tr",
      {},
      pairs.map(([name, title]) => h("td", { "data-heading": title }, cell(name, row[name]) || null)),
      action ? h("td", { class: "action" }, action(row)) : null,
    );
  return h("div", { class: "scrolled" }, h("table", {}, head, rows.map(line)));
}

const filledColumns = (rows) =>
  [...new Set(rows.flatMap(Object.keys))].filter(
    (name) => !HIDDEN.has(name) && rows.some((row) => cell(name, row[name])),
  );

const heading = (name) => capitalized(name.replaceAll("_", " "));
const TIMES = new Set(["at", "since", "expires", "made", "listed", "time"]);

function cell(name, value) {
  if (value === null || value === undefined || value === "") return "";
  if (value instanceof Element) return value;
  if (TIMES.has(name) && value > 1e9) return dateAndTime(value);
  if (typeof value === "boolean") return value ? "yes" : "no";
  if (Array.isArray(value)) return value.map((one) => cell("", one)).join(", ");
  return typeof value === "object" ? (value.name ?? JSON.stringify(value)) : String(value);
}

const plain = (value) => h("pre", {}, typeof value === "string" ? value : JSON.stringify(value, null, 2));
