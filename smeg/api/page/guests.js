// The fields for what a new person may reach, and the questions that come before her rule is written.

import { choice, field, setOptions } from "./dialog.js";
import { readable } from "./names.js";
import { button } from "./panel.js";
import { choices, portsField } from "./rule_form.js";
import { commands, errorText, h } from "./words.js";

const WAITING = "Waiting until the online members enforce the rule …";
const KINDS = [
  ["guest", "Only what you choose (a guest)"],
  ["member", "Whatever the access rules allow"],
];

// The daemon's hint for a mesh without rules names options of the command line.
export const withPageHint = (text) =>
  text.replace(/to limit a guest, .*/, "to limit a guest, set 'May reach' under 'Add a person' in the tab People");

// `fields` go into a form, and `outcome` at its end. `submit(body, create)` calls `create` with the request for an
// invitation or a device. If her rule raises new questions, it shows these instead.
export function guestFields(client, world, mesh) {
  const kind = choice(null, KINDS);
  const isGuest = () => kind.value === "guest";
  const reach = reachFields(client, world, mesh);
  const questions = questionBox();
  const progress = h("p", { class: "hint", role: "status", hidden: true }, WAITING);
  const showWhile = (isShown, fieldset) => {
    const adapt = () => (fieldset.hidden = fieldset.disabled = !isShown());
    kind.addEventListener("change", adapt);
    adapt();
  };
  showWhile(isGuest, reach.element);
  for (const element of [kind, reach.element]) element.addEventListener("change", questions.clear);
  const submit = async (body, create) => {
    if (!isGuest()) return create(body);
    const guest = { owner: body.owner, tags: body.tags, reach: reach.values() };
    const plan = await client.request("POST", `/meshes/${mesh.id}/guests/check`, guest);
    const answers = questions.answersTo(plan);
    if (!answers) return;
    progress.hidden = false;
    progress.scrollIntoView({ block: "nearest" });
    await create({ ...body, ...guest, ...answers }).finally(() => (progress.hidden = true));
  };
  return {
    fields: [field("May reach", kind), reach.element],
    outcome: [questions.element, progress],
    hidesForGuest: (fieldset) => showWhile(() => !isGuest(), fieldset),
    submit,
  };
}

// `answersTo(plan)` gives the answers for the API, or null if the admin has not seen these very questions before.
function questionBox() {
  const element = h("div", { class: "stack", hidden: true });
  let shown = null;
  const clear = () => {
    shown = null;
    element.replaceChildren();
    element.hidden = true;
  };
  const answersTo = (plan) => {
    const questions = questionsOf(plan);
    const content = JSON.stringify(questions);
    // The browser sends the form only when all required boxes are ticked.
    if (content === shown) return Object.fromEntries(questions.map(({ answer }) => [answer, true]));
    clear();
    if (!questions.length) return {};
    shown = content;
    element.append(...questions.map(questionElement));
    element.hidden = false;
    element.querySelector("input").focus();
    element.closest("form").lastChild.scrollIntoView({ block: "nearest" });
    return null;
  };
  return { element, clear, answersTo };
}

function questionsOf({ wide_lines: wideLines, losses, bridged }) {
  const questions = [];
  if (wideLines.length || losses.length)
    questions.push({
      answer: "narrow_rules",
      text: wideLines.length
        ? "By these rules, this person would reach more than you chose:"
        : "The new rules limit the mesh's other guests, too:",
      lines: [
        ...wideLines.map(({ line, text }) => `Line ${line}: \`${text}\``),
        ...losses.map((loss) => readable(`With this change, ${loss.from} loses ${loss.services} on ${loss.to}`)),
      ],
      label: "Allow this only to non-guests",
    });
  if (bridged.length)
    questions.push({
      answer: "accept_bridges",
      text: "Through a bridge, this person also reaches these meshes, unless their own rules forbid it:",
      lines: bridged.map(readable),
      label: "Accept that",
    });
  return questions;
}

function questionElement({ text, lines, label }) {
  const items = lines.map((line) => h("li", {}, commands(line)));
  const box = h("label", { class: "check" }, h("input", { type: "checkbox", required: true }), label);
  return h("div", { class: "question" }, h("p", {}, text), h("ul", { class: "names" }, items), box);
}

// One line for each destination. `values()` gives them as `--reach` takes them.
function reachFields(client, world, mesh) {
  const lines = new Set();
  const addButton = button("Add another destination", () => addLine().focus(), "plain link");
  const element = h("fieldset", { class: "reach" }, addButton);
  // A group hides a machine of the same name, so the pickers stay empty until the groups are known.
  const sections = groupsIn(client, mesh).then(
    (groups) => destinationsIn(world, mesh, groups),
    (error) => element.prepend(h("p", { class: "wrong" }, commands(errorText(error)))),
  );
  function addLine() {
    const destination = h("select", { required: true });
    sections.then((loaded) => setOptions(destination, [["", "Choose…"]], loaded));
    const line = { destination, ports: portsField() };
    const remove = () => {
      lines.delete(line);
      row.remove();
      element.dispatchEvent(new Event("change"));
      addButton.focus();
    };
    const removeButton = lines.size ? button("Remove this destination", remove, "plain link") : null;
    const row = h("div", {}, field("Destination", destination), line.ports.fields, removeButton);
    lines.add(line);
    addButton.before(row);
    return destination;
  }
  addLine();
  const values = () => [...lines].map(({ destination, ports }) => reachWord(destination.value, ports.values()));
  return { element, values };
}

// Without `all` and `non-guests`, which would not limit her.
function destinationsIn(world, mesh, groups) {
  const isLimited = ([word]) => !["all", "non-guests"].includes(word);
  const sections = choices(world, mesh, groups, []).destinations;
  return sections.map(([heading, options]) => [heading, options.filter(isLimited)]);
}

async function groupsIn(client, mesh) {
  const { text } = await client.get(`/meshes/${mesh.id}/rules`);
  return text ? (await client.request("POST", "/rule-drafts", { text })).groups : [];
}

// The brackets keep the colons of an IPv6 address or a tag apart from the ports.
const reachWord = (destination, ports) => (ports.length ? `[${destination}]:${ports.join(",")}` : destination);
