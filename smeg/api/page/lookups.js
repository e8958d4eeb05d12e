// The form "Look up", for rarely needed operations. It shows any answer of the API as tables and fields.

import { choice, field, form } from "./dialog.js";
import { h } from "./words.js";

const HIDDEN = new Set(["mesh", "digest", "node", "signer", "public_key", "run", "id"]);
const encode = encodeURIComponent;

// Each question has a title, a function that returns its path, and the label of its input field if it has one.
const QUESTIONS = {
  doctor: ["Does this machine have a problem?", () => "/doctor"],
  routes: ["Routes into other meshes, and exits", (mesh) => `/routes?mesh=${mesh}`],
  converge: ["Do the others have the latest changes?", (mesh) => `/meshes/${mesh}/convergence?wait=3`],
  why: ["How does a packet get to an address?", (mesh, input) => `/why?destination=${encode(input)}`, "Name or address"],
  allowed: [
    "Do the rules allow a connection?",
    (mesh, input) => {
      const [source, destination, port = ""] = input.split(/[\s,]+/).map(encode);
      if (!destination) throw new Error("Name two members: the one that connects, and the one that it connects to.");
      return `/allowed?source=${source}&destination=${destination}&port=${port}`;
    },
    "From, to and port, such as: laptop web-1 443",
  ],
  plan: ["The interface, and pending changes", (mesh) => `/meshes/${mesh}/plan`],
  without: [
    "What would change without a member?",
    (mesh, input) => `/meshes/${mesh}/plan?without=${encode(input)}`,
    "Member",
  ],
  query: [
    "Query the members",
    (mesh, input) => `/meshes/${mesh}/query?expression=${encode(input)}`,
    "JMESPath expression",
  ],
  export: ["This node as a file for wg-quick", (mesh) => `/meshes/${mesh}/wg-quick`],
  configuration: ["A configuration file with every key", () => "/configuration"],
  check: ["Check a configuration file", null, "Configuration file"],
  metrics: ["Metrics for Prometheus", () => "/metrics"],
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
  return form([field("Question", pick), inputField, result], "Look up", async ({ question, input }) => {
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

// `action` makes the last cell of a row.
export function table(rows, columns = null, action = null) {
  const names =
    columns ??
    [...new Set(rows.flatMap(Object.keys))].filter(
      (name) => !HIDDEN.has(name) && rows.some((row) => cell(name, row[name])),
    );
  return h(
    "div",
    { class: "scrolled" },
    h(
      "table",
      {},
      h(
        "tr",
        {},
        names.map((name) => h("th", {}, heading(name))),
        action ? h("th", {}) : null,
      ),
      rows.map((row) =>
        h(
          "tr",
          {},
          names.map((name) => h("td", { "data-heading": heading(name) }, cell(name, row[name]) || null)),
          action ? h("td", { class: "action" }, action(row)) : null,
        ),
      ),
    ),
  );
}

const heading = (name) => name.replaceAll("_", " ");
const TIMES = new Set(["at", "since", "expires", "made", "listed", "time"]);

function cell(name, value) {
  if (value === null || value === undefined || value === "") return "";
  if (TIMES.has(name) && value > 1e9)
    return new Date(value * 1000).toLocaleString("en-GB", { dateStyle: "short", timeStyle: "short" });
  if (typeof value === "boolean") return value ? "yes" : "no";
  if (Array.isArray(value)) return value.map((one) => cell("", one)).join(", ");
  return typeof value === "object" ? (value.name ?? JSON.stringify(value)) : String(value);
}

const plain = (value) => h("pre", {}, typeof value === "string" ? value : JSON.stringify(value, null, 2));
