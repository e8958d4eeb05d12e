// The fields for an owner and a duration, and the dialog that changes both for one machine.

import { requireDelivered } from "./client.js";
import { caution, choice, close, field, meshField, open, setOptions } from "./dialog.js";
import { comparable, readable } from "./names.js";
import { hint } from "./panel.js";
import { commands, dateAndTime, errorText, h } from "./words.js";

export const DAY = 86400;
export const WEEK = String(7 * DAY);
const DURATIONS = [
  [String(DAY), "1 day"],
  [WEEK, "7 days"],
  [String(30 * DAY), "30 days"],
  [String(90 * DAY), "90 days"],
  [String(365 * DAY), "1 year"],
  ["date", "Until a date…"],
];
const MAX_DAYS = 3650;
const PERMANENT = ["never", "No expiry"];
const NOT_GIVEN = ["", "Permanent, or a guest's expiry"];
const OWNER_HINT = "The person's name, such as carol.";
const DEPARTED = ["left", "lapsed", "unserved", "removed"];

export const now = () => Math.floor(Date.now() / 1000);
const inDays = (days) => new Date(1000 * (now() + days * DAY)).toLocaleDateString("sv");
export const hasDeparted = (machine) => DEPARTED.includes(machine.state);
// The machines and open invitations of a row of the tab "People".
export const heldBy = (person) => [...person.machines.filter((one) => !hasDeparted(one)), ...person.tokens];
export const isGuest = ({ tags }) => tags.includes("guest");
export const expiryWords = (ends) =>
  ends ? `${ends <= now() ? "expired" : "expires"} on ${dateAndTime(ends)}` : "is permanent";
export const cautions = (problems = []) => problems.map((one) => caution(errorText(one)));
export const leaseNote = (name) =>
  `${name} signs in, so the sign-on service sets the expiry. It extends the access while the provider accepts ` +
  "the account, and after an expiry a new sign-in restores it. To end it, disable the account, and remove the person.";

// `seconds()` is the chosen time from now. It is undefined for one of the `first` options. "@TIME" is a point in time.
export function durationField(label, first, chosen) {
  const select = choice(null, [...first, ...DURATIONS], chosen);
  select.dataset.field = "lasts";
  const date = h("input", { type: "date", required: true, min: inDays(0), max: inDays(MAX_DAYS - 1) });
  const lastDay = field("Last day", date);
  const adapt = () => (lastDay.hidden = date.disabled = select.value !== "date");
  select.addEventListener("change", adapt);
  adapt();
  const seconds = () => {
    if (select.value === "date") return new Date(`${date.value}T23:59:00`) / 1000 - now() || undefined;
    return select.value.startsWith("@") ? select.value.slice(1) - now() : Number(select.value) || undefined;
  };
  return { fields: [field(label, select), lastDay], select, seconds };
}

function ownerField(value = "") {
  const known = h("datalist", { id: "owners" });
  const input = h("input", { name: "owner", value, list: known.id, autocomplete: "off", autocapitalize: "none" });
  const element = field("Owner", input, `${OWNER_HINT} Leave it empty for a server.`);
  const suggestion = h("small", { role: "status" });
  element.append(suggestion);
  const require = () => {
    input.required = true;
    input.pattern = ".*\\S.*";
    input.title = "A name cannot be only spaces.";
    element.querySelector("span").textContent = "Name";
    element.querySelector("small").textContent = OWNER_HINT;
  };
  let people = [];
  const load = async (client, mesh) => {
    try {
      people = (await client.get(`/meshes/${mesh}/owners`)).owners;
    } catch (error) {
      element.querySelector("small").textContent = `The known people were not loaded: ${error.message}`;
    }
    known.replaceChildren(...people.map((one) => h("option", { value: ownerWord(one) })));
  };
  const called = (word) => people.find((one) => comparable(ownerWord(one)) === comparable(word));
  const typed = () => input.value.trim();
  const name = () => (called(typed()) ? typed() : suggestedName(typed()));
  const person = () => called(name());
  input.addEventListener("input", () => {
    const words = [];
    if (name() !== typed()) words.push(`In the mesh, this person is called \`${name()}\`.`);
    if (input.required && person()) words.push("Somebody has this name already, and would own the new machine.");
    suggestion.replaceChildren(...commands(words.join(" ")));
  });
  return { fields: [element, known], input, load, require, person, name, value: () => person()?.id ?? name() };
}

// An owner's name is a DNS label, so "Priya Nair" becomes priya-nair. What cannot be mended is left to the API's error.
function suggestedName(text) {
  const isOneWord = /^(user:)?[\p{L}\p{M}\p{N}-]*$/u.test(text);
  if (isOneWord) return text;
  const withoutApostrophes = text.toLowerCase().replace(/['’]/g, "");
  return withoutApostrophes.match(/[\p{L}\p{M}\p{N}]+/gu)?.join("-") ?? text;
}

// People choose their own names at a provider, so a bare name never means somebody who signs in.
const ownerWord = (person) => readable(person.signs_in ? `${person.title} (signs in)` : person.name);

// What sets the terms of a person's next machine. Somebody who replaces her only one keeps the terms of that one.
function precedents({ machines, tokens }) {
  const present = machines.filter((one) => !hasDeparted(one));
  if (present.length) return present;
  return tokens.length ? tokens : machines;
}

export const tagsInput = () =>
  h("input", { name: "tags", placeholder: "server, family …", autocomplete: "off", autocapitalize: "none" });

// The input may be in a closed part of the form, so `note` says which tags it has been given.
function tagsField() {
  const input = tagsInput();
  const note = h("p", { class: "hint", hidden: true });
  let isTyped = false;
  input.addEventListener("input", () => (isTyped = note.hidden = true));
  const suggest = (tags) => {
    if (isTyped) return;
    input.value = readable(tags.join(", "));
    note.textContent = `It gets the tags of this person's other machines: ${input.value}.`;
    note.hidden = !tags.length;
  };
  return { input, note, suggest };
}

// For a new machine. If all access of its owner is temporary, the duration begins as hers. For a guest it stays empty,
// because the daemon decides what her next machine inherits.
// `tags` is an input for the form to place, which begins with her tags.
// `values()` gives the owner and the expiry for the API. The listener of `watch` is told whether a duration is chosen.
export function accessFields(client, mesh, person = null) {
  let onchange = () => {};
  const owner = ownerField();
  const duration = durationField("Access lasts", [NOT_GIVEN, PERMANENT]);
  const tags = tagsField();
  let isChosen = false;
  const report = () => onchange(![NOT_GIVEN[0], PERMANENT[0]].includes(duration.select.value));
  const follow = () => {
    const known = person ?? owner.person();
    // "Add a person" may make a guest, to whom the tags of a namesake would give more than the chosen reach.
    tags.suggest(known && !owner.input.required ? known.common_tags : []);
    if (isChosen) return report();
    const held = known ? precedents(known) : [];
    const inherits = [...held, ...(known?.tokens ?? [])].every(isGuest);
    const suggestsExpiry = !inherits && held.every((one) => one.ends);
    const last = suggestsExpiry ? Math.max(...held.map((one) => one.ends)) : 0;
    const same = last > now() ? [[`@${last}`, `Until ${dateAndTime(last)}, like this person's other access`]] : [];
    setOptions(duration.select, [NOT_GIVEN, PERMANENT, ...same, ...DURATIONS]);
    duration.select.value = suggestsExpiry ? (same[0]?.[0] ?? WEEK) : NOT_GIVEN[0];
    report();
  };
  duration.select.addEventListener("change", () => {
    isChosen = true;
    report();
  });
  owner.input.addEventListener("input", follow);
  const chooseMesh = (id) => owner.load(client, id).then(follow);
  if (person) follow();
  else chooseMesh(mesh);
  return {
    fields: [...(person ? [] : owner.fields), ...duration.fields, tags.note],
    tags: tags.input,
    chooseMesh,
    watch(listener) {
      onchange = listener;
      report();
    },
    ownerInput: owner.input,
    requireOwner: owner.require,
    ownerName: () => person?.name ?? owner.name(),
    values: () => ({
      owner: person?.id ?? (owner.value() || undefined),
      lasts: duration.seconds(),
      never_expires: duration.select.value === PERMANENT[0] || undefined,
    }),
  };
}

export function changeAccess(client, world, node, changed, mesh = node.first.mesh) {
  const row = node.rows.get(mesh);
  const [name, meshes] = [readable(row.name), world.meshesOf(node)];
  const pick = meshes.length > 1 ? meshField(meshes, mesh) : null;
  pick?.addEventListener("change", (event) => changeAccess(client, world, node, changed, event.target.value));
  const before = row.owner && ownerWord({ name: row.owner, title: row.owner, signs_in: row.signsIn });
  const owner = ownerField(before);
  owner.load(client, mesh);
  const obstacle = row.signsIn ? leaseNote(readable(row.owner)) : row.admin && "An admin cannot have an expiry.";
  const suggested = row.status === "expired" && !obstacle ? WEEK : "";
  const duration = durationField("Access lasts, from now", [["", "Unchanged"], PERMANENT], suggested);
  const fields = [
    pick,
    hint(`The access of ${name} ${expiryWords(row.ends)}.`),
    owner.fields,
    row.policyTags.length ? hint(`With another owner, it loses the tags ${row.policyTags.join(", ")}.`) : null,
    obstacle ? hint(obstacle) : duration.fields,
  ];
  open(`Owner and expiry of ${name}`, fields, "Save", async () => {
    const change = (operation, body) =>
      client.send("POST", `/meshes/${mesh}/${operation}`, {
        node: row.role === "phone" ? row.address : row.node,
        ...body,
      });
    const typed = owner.name();
    const grant = {
      owner: typed && typed !== before ? owner.value() : undefined,
      lasts: duration.seconds(),
      never_expires: duration.select.value === PERMANENT[0],
    };
    const granted = Object.values(grant).some(Boolean) && (await change("grants", grant));
    const revoked = before && !typed && (await change("revocations", { owner: row.ownerId }));
    if (!granted && !revoked) throw new Error("You have not changed anything.");
    requireDelivered(granted, revoked);
    // An owner that was not sent is not reported, because another admin may have changed it meanwhile.
    const belongs = typed ? `belongs to ${typed}` : "has no owner";
    const subject = grant.owner || revoked ? `${name} ${belongs}, and its access` : `The access of ${name}`;
    const outcome = `${subject} ${expiryWords((revoked || granted).ends)}`;
    finish(changed, [outcome, ...cancellations(granted, revoked)].join(". "), granted.warnings);
  });
}

// Closes the dialog. With problems, it stays open to show them, because a message would vanish too soon.
export function finish(changed, outcome, problems = []) {
  if (problems.length) open(outcome, cautions(problems), null);
  else close();
  changed(outcome);
}

export function evictionWarnings({ warnings = [], ended_tokens: ended = [], guests = [] }) {
  const cancelled = ended.map((id) => ({ message: `this also cancelled the token ${id}, which still had uses left` }));
  const admitted = guests.filter((one) => !one.stays).map((one) => one.name).join(", ");
  return [...(admitted ? [{ message: `admitted by it, and removed with it: ${admitted}` }] : []), ...warnings, ...cancelled];
}

// A sentence for each token that these answers have cancelled. A request that was not sent has a false answer.
export const cancellations = (...answers) =>
  answers
    .filter(Boolean)
    .flatMap((answer) => answer.cancelled_tokens)
    .map((id) => `The token ${id} was cancelled`);

// Throws if the sign-on service would give one of these tags back.
export function checkRemovable(row, tags) {
  const tag = row.policyTags.find((one) => tags.map(comparable).includes(comparable(one)));
  if (tag)
    throw new Error(`The sign-on service would give the tag ${tag} back. Change the person's group, or the policy.`);
}
