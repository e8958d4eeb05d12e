// A guest's reach: the fields that choose it for a new person, and the dialog that changes it.

import { finish } from "./access.js";
import { choice, field, open, requestButton, setOptions } from "./dialog.js";
import { table } from "./lookups.js";
import { readable } from "./names.js";
import { button, empty, hint } from "./panel.js";
import { EVERYTHING, choices, portsField } from "./rule_form.js";
import { commands, errorText, h } from "./words.js";

const WAITING = "Waiting until the online members are ready for a guest …";
const KINDS = [
  ["guest", "Only what you choose (a guest)"],
  ["member", "Whatever the access rules allow"],
];

// `fields` go into a form, and `progress` at its end. `submit(body, create)` calls `create` with the request for an
// invitation or a device.
export function guestFields(client, world, mesh) {
  const kind = choice(null, KINDS);
  const isGuest = () => kind.value === "guest";
  const reach = reachFields(client, world, mesh);
  const progress = h("p", { class: "hint", role: "status", hidden: true }, WAITING);
  const showWhile = (isShown, fieldset) => {
    const adapt = () => (fieldset.hidden = fieldset.disabled = !isShown());
    kind.addEventListener("change", adapt);
    adapt();
  };
  showWhile(isGuest, reach.element);
  const question = wideningQuestion();
  // Without rules, only a reach can limit a temporary person.
  const askForReach = (error) => {
    if (error.code !== "reach-needed") throw error;
    kind.value = "guest";
    kind.dispatchEvent(new Event("change"));
    reach.element.querySelector("select").focus();
    throw new Error(`${error.message}: choose a destination, which may be '${EVERYTHING}'`);
  };
  const submit = async (body, create) => {
    if (!isGuest()) return create(body).catch(askForReach);
    const { widening } = await reach.check({ owner: body.owner, tags: body.tags });
    if (!question.isAccepted(widening)) return;
    const request = { ...body, reach: reach.values() };
    progress.hidden = false;
    progress.scrollIntoView({ block: "nearest" });
    await create(request).finally(() => (progress.hidden = true));
  };
  return {
    fields: [field("May reach", kind), reach.element, question.element],
    progress,
    hidesForGuest: (fieldset) => showWhile(() => !isGuest(), fieldset),
    showsForGuest: (fieldset) => showWhile(isGuest, fieldset),
    submit,
  };
}

// A reach belongs to a person, so one for a known name also widens that of her present machines.
function wideningQuestion() {
  const box = h("input", { type: "checkbox" });
  const warning = h("p", { class: "caution", role: "alert" });
  const answer = h("label", { class: "check" }, box, "This is the same person, and that is intended");
  const element = h("div", { hidden: true }, warning, answer);
  let asked = null;
  const isAccepted = (widening) => {
    box.checked &&= widening === asked;
    asked = widening;
    element.hidden = !widening;
    warning.textContent = readable(widening ?? "");
    if (widening && !box.checked) box.focus();
    return !widening || box.checked;
  };
  return { element, isAccepted };
}

// `person` is a row of the tab "People".
export function changeReach(client, world, mesh, person, changed) {
  const name = readable(person.title);
  const change = (operation, body) => client.request("POST", `/meshes/${mesh.id}/owners/${person.id}/${operation}`, body);
  const report = ({ changed: isChanged, warnings }) =>
    finish(changed, `The reach of ${name} ${isChanged ? "was changed" : "is unchanged"}`, warnings);
  const remove = ({ text }) =>
    requestButton("Remove", () => change("revocations", { reach: [text], exact: true }), report, "danger");
  const rows = person.reach.map((text) => ({ text, destination: readable(text) }));
  const added = reachFields(client, world, mesh);
  const fields = [
    hint("This person's guest machines reach these destinations, and what a rule gives them by name or tag."),
    rows.length ? table(rows, ["destination"], remove) : empty("No destinations."),
    added.element,
  ];
  open(`Reach of ${name}`, fields, "Add", async () => {
    await added.check({ owner: person.id });
    report(await change("grants", { reach: added.values() }));
  });
}

// One line for each destination. `values()` gives them as `--reach` takes them, and `check` has the daemon validate them.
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
    const line = { destination, ports: portsField("reach") };
    const remove = () => {
      lines.delete(line);
      row.remove();
      addButton.focus();
    };
    const removeButton = lines.size ? button("Remove this destination", remove, "plain link") : null;
    const row = h("div", {}, field("Destination", destination), line.ports.fields, removeButton);
    lines.add(line);
    addButton.before(row);
    return destination;
  }
  addLine();
  const wordOf = ({ destination, ports }) => reachWord(destination.value, ports.values());
  const values = () => [...lines].map(wordOf);
  const check = async (request) => {
    const ask = (reach) => client.request("POST", `/meshes/${mesh.id}/guests/check`, { ...request, reach });
    // An error names the field, but not the line.
    for (const line of lines) {
      for (const each of lines) each.ports.input.dataset.field = each === line ? "reach" : "";
      if (lines.size > 1) await ask([wordOf(line)]);
    }
    return ask(values());
  };
  return { element, values, check };
}

// Unlike a rule, a reach can have another mesh as its destination.
function destinationsIn(world, mesh, groups) {
  const { destinations, otherMeshes } = choices(world, mesh, groups, []);
  return [...destinations, otherMeshes];
}

async function groupsIn(client, mesh) {
  const { text } = await client.get(`/meshes/${mesh.id}/rules`);
  return text ? (await client.request("POST", "/rule-drafts", { text })).groups : [];
}

// The brackets keep the colons of an IPv6 address or a tag apart from the ports.
const reachWord = (destination, ports) => (ports.length ? `[${destination}]:${ports.join(",")}` : destination);
