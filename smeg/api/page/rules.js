// The tab "Rules": shows who may reach whom, checks and applies new rules, and says which members enforce them.

import { NO_CONNECTION } from "./client.js";
import { close, form, open, requestButton } from "./dialog.js";
import { Editor } from "./editor.js";
import { card, forAdmins, hint } from "./panel.js";
import { machinesIn, ruleForm } from "./rule_form.js";
import {
  WITHOUT_RULES,
  changes,
  currentRules,
  difference,
  enforcing,
  firstRuleNote,
  hasFindings,
  isRisky,
  lockedOut,
  lockoutWarning,
  mistakes,
  otherChange,
} from "./rules_parts.js";
import { h, sleep } from "./words.js";

const EXAMPLE_RULE = "  - {from: all}  # allows everything, except from guests\n";
const EXAMPLE = `# Everything that no rule allows is denied.
allow:
${EXAMPLE_RULE}
# Examples. Assign tags in the tab Machines.
# groups:
#   admins: [ada, bo]
# allow:
#   - {from: admins, to: all}
#   - {from: all, to: tag:server, ports: [http, https, icmp]}
# tests:
#   - {from: cy, to: web-1, port: 22, reach: no}
`;
const ROLLED_BACK = "The rules were rolled back.";
const TRIAL = 60; // seconds
const POLL_INTERVAL = 1000; // milliseconds between two polls of who enforces the rules
const MANY_MEMBERS = 1000; // larger meshes are polled less often

// Rules that were signed long ago may have characters that reorder a line.
const spelledOut = (text) =>
  text?.replace(/[\u202a-\u202e\u2066-\u2069]/g, (found) => `\\u${found.codePointAt(0).toString(16)}`);

// A line of the text names the version that it is based on, so that no admin overwrites another's change.
const textOf = ({ text, version }) => spelledOut(text) ?? EXAMPLE + (version ? `# version: ${version}\n` : "");
const VERSION_LINE = /^# version: \d+[ \t]*\n?/gm;
const bare = (text) => text.replace(VERSION_LINE, "").trimEnd();
const isSame = (one, other) => bare(one) === bare(other);

export function showRules({ client, world, mesh }) {
  const rules = new Rules(client, world, mesh);
  return { parts: rules.parts, refresh: () => rules.begin() };
}

class Rules {
  constructor(client, world, mesh) {
    this.client = client;
    this.world = world;
    this.mesh = mesh;
    this.path = `/meshes/${mesh.id}/rules`;
    this.present = null; // what the API says about the rules of the mesh
    this.groups = []; // the names of the groups in the editor's text
    this.people = [];
    this.lockout = null; // how the previewed text would block this browser
    this.previewed = null; // the text whose effects the user has seen
    this.editor = new Editor("text", "Rules", () => this.#typed());
    this.state = h("div", { class: "standing", role: "status" });
    this.other = h("details", {});
    this.result = h("div", { class: "result", role: "status" });
    this.members = h("section", { class: "enforcing", "aria-label": "Who enforces the rules" });
    this.trial = forAdmins(trialField(false));
    this.rollBack = this.trial.querySelector("input");
    this.undoing = press("Undo", () => this.undo(), "for-admins");
    this.removal = press("Remove all rules", () => this.remove(), "danger for-admins");
    this.adding = ruleForm(world, mesh, (rule) => this.add(rule));
    this.editor.field.addEventListener("change", () => this.#findGroups());
    this.main = card("Access rules (ACL)");
    this.side = h("div", { class: "stack side" });
    this.parts = [this.main, this.side];
  }

  // Fills the tab at the first call. Later calls only update the pickers.
  async begin() {
    this.people = (await this.client.get(`/meshes/${this.mesh.id}/owners`)).owners;
    this.adding.refresh(this.groups, this.people);
    if (this.present) return;
    const present = await this.client.get(this.path);
    if (this.present) return; // a later call was faster
    this.present = present;
    this.editor.value = this.draft ?? textOf(present);
    const fields = [this.state, this.editor.element, this.other, this.result, this.trial];
    const beside = [this.removal, this.undoing, press("Check", () => this.check(this.editor.value))];
    this.main.append(form(fields, "Apply", () => this.apply(this.editor.value), { kind: "main for-admins", beside }));
    this.enforcement = card("Enforcement", this.members);
    const about = hint("The rule is added to the YAML. It takes effect when you press Apply.");
    this.side.append(forAdmins(card("Add a rule", about, this.adding.element)), this.enforcement);
    this.#show();
    this.#findGroups();
    this.poll();
  }

  // Keeps the tab up to date while it is shown.
  async poll() {
    while (this.state.isConnected) {
      await sleep(this.present.members.length > MANY_MEMBERS ? 5 * POLL_INTERVAL : POLL_INTERVAL);
      // The header already shows when the API does not answer.
      await this.#refresh().catch(() => {});
    }
  }

  // What the user has typed stays in the browser's tab until it is in force, even if the page is loaded again.
  get draft() {
    return sessionStorage.getItem(this.path);
  }

  set draft(text) {
    if (text === null) sessionStorage.removeItem(this.path);
    else sessionStorage.setItem(this.path, text);
  }

  // The version that was in force when the user began the draft. It counts if the text names none.
  get base() {
    return Number(sessionStorage.getItem(`${this.path}#base`));
  }

  set base(version) {
    sessionStorage.setItem(`${this.path}#base`, version);
  }

  // The actions of the buttons.

  async check(text) {
    const found = await this.client.request("POST", `${this.path}/diff`, { text });
    const lines = found.mistakes.map((mistake) => mistake.line);
    this.editor.mark(lines);
    this.previewed = lines.length ? null : text;
    const choose = (line) => this.editor.choose(line);
    // The user may turn the rollback off again, so only a new warning turns it on.
    if (found.lockout && !this.lockout) this.rollBack.checked = true;
    this.lockout = found.lockout ?? null;
    const warning = this.lockout ? [this.#warning(this.lockout)] : [];
    this.result.replaceChildren(...warning, ...(lines.length ? mistakes : changes)(found, choose));
    return found;
  }

  // Adds a rule to the text, and shows what the text would change.
  async add(rule) {
    const typed = this.editor.value;
    const isFirst = this.present.text === null && typed.includes(EXAMPLE_RULE);
    // Beside the example's rule no other has an effect, and without it everybody else would lose all access.
    const text = isFirst ? typed.replace(EXAMPLE_RULE, this.present.default_text.replace("allow:\n", "")) : typed;
    const draft = await this.client.request("POST", "/rule-drafts", { text, ...rule });
    if (this.editor.value !== typed) throw new Error("The text has changed meanwhile. Add the rule again.");
    this.editor.value = draft.text;
    this.#typed();
    this.editor.reveal(draft.line);
    await this.check(draft.text);
    if (isFirst) this.result.append(firstRuleNote());
    this.result.scrollIntoView({ block: "nearest" });
  }

  // `canAdd` is false for rules that are not the editor's.
  #warning({ client: address, port }, canAdd = true) {
    const machines = machinesIn(this.world, this.mesh, this.groups);
    const own = machines.find(({ row }) => [row.address, row.ipv4].includes(address));
    const source = own?.word ?? address;
    const destination = machines.find(({ row }) => row.self).word;
    const add = () => this.add({ source, destination, ports: [`${port}/tcp`] });
    const allow = canAdd ? requestButton("Add a rule that keeps my access", add, () => {}) : null;
    return lockoutWarning(own?.title ?? address, this.world.ownName, port, allow);
  }

  async apply(text) {
    const hasSeenPreview = this.previewed === text;
    // Members may have joined since the preview.
    const found = await this.check(text);
    if (found.mistakes.length) return;
    const needsConfirmation = isRisky(found) || (hasFindings(found) && !hasSeenPreview);
    if (!needsConfirmation) return this.#send(text, this.rollBack.checked);
    const warning = found.lockout ? [this.#warning(found.lockout)] : [];
    this.#ask("Apply these rules?", "Apply", found, [warning, changes(found, this.#chooser())], (values) =>
      this.#send(text, Boolean(values.trial)),
    );
  }

  // Applies the text. If the rules have changed since the version on which it is based, it asks first.
  async #send(text, isTrial, replace = false) {
    const body = { text, strict: true, replace, confirm_within: isTrial ? TRIAL : null };
    if (this.draft !== null && !text.match(VERSION_LINE)) body.version = this.base;
    try {
      await this.#change("PUT", this.path, body, this.lockout);
    } catch (error) {
      if (error.code !== "rules-changed") throw error;
      await this.#refresh();
      const found = await this.check(text);
      if (found.mistakes.length) return close();
      const conflict = h("p", { class: "wrong", role: "alert" }, error.message);
      const warning = found.lockout ? [this.#warning(found.lockout)] : [];
      const parts = [conflict, otherChange(this.present, bare(textOf(this.present)), text), warning, changes(found, this.#chooser())];
      this.rollBack.checked ||= isTrial;
      this.#ask("Replace the other change?", "Replace", found, parts, (values) =>
        this.#send(text, Boolean(values.trial), true),
      );
    }
  }

  // Gives a name in the rules that are in force to whoever has it now. The editor's text plays no part.
  async rebind(name) {
    const body = { text: this.present.text, rebind: [name] };
    const found = await this.client.request("POST", `${this.path}/diff`, body);
    if (found.mistakes.length) return open("Correct the rules first", [preview(mistakes(found, close))], null);
    const warning = found.lockout ? [this.#warning(found.lockout, false)] : [];
    this.#ask(`Give ${name} to whoever has that name now?`, "Rebind", found, [warning, changes(found, close)], ({ trial }) =>
      this.#change("PUT", this.path, { ...body, strict: true, confirm_within: trial ? TRIAL : null }, found.lockout),
    );
  }

  // Returns to the rules that were in force before the current ones.
  async undo() {
    const { text, replaces, check: found } = await this.client.get(`${this.path}/previous`);
    if (found.mistakes.length) return this.#offerToEdit(text, found);
    const restore = async ({ trial }) => {
      const body = { replaces, confirm_within: trial ? TRIAL : null };
      await this.#change("POST", `${this.path}/restore`, body, found.lockout);
    };
    if (text === null) return this.#askToAllowAll("The mesh had no rules before. ", "Undo", found, restore);
    const warning = found.lockout ? [this.#warning(found.lockout, false)] : [];
    const previous = h("details", {}, h("summary", {}, "Show the previous rules"), h("pre", {}, spelledOut(text)));
    const parts = [warning, changes(found, () => (previous.open = true)), previous];
    this.#ask("Return to the previous rules?", "Undo", found, parts, restore);
  }

  #offerToEdit(text, found) {
    const edit = async () => {
      close();
      this.editor.value = `${bare(spelledOut(text))}\n# version: ${this.present.version}\n`;
      this.#typed();
      await this.check(this.editor.value);
    };
    const parts = [preview(mistakes(found, edit)), hint("Editing them replaces the text in the editor.")];
    open("The previous rules no longer fit the mesh", parts, "Edit them", edit);
  }

  async remove() {
    const found = await this.client.get(`${this.path}/preview?change=remove`);
    this.#askToAllowAll("", "Remove all rules", found, async () => {
      const text = bare(this.editor.value); // a poll may replace it before the answer arrives
      const removed = await this.client.request("DELETE", this.path);
      close();
      // The text stays in the field, so that the rules can be applied again.
      this.editor.value = `${text}\n# version: ${removed.version}\n`;
      this.draft = this.editor.value;
      await this.#changed(removed);
    });
  }

  // Asks before a change that a check has `found` to have the effects in `parts`, and offers a rollback.
  #ask(title, button, found, parts, done) {
    const trial = trialField(this.rollBack.checked || Boolean(found.lockout));
    open(title, [preview(parts), trial], button, done, isRisky(found));
  }

  #askToAllowAll(reason, button, found, done) {
    const meaning = h("p", {}, reason + WITHOUT_RULES);
    const effects = found.changes.length ? preview(changes(found, null)) : null;
    open("Allow all traffic?", [meaning, effects], button, done, true);
  }

  // Lets a remark in the dialog show its line in the editor.
  #chooser() {
    return (line) => {
      close();
      this.editor.choose(line);
    };
  }

  // Sends a request that changes the rules. With a `lockout`, they may end the connection before the answer arrives.
  async #change(method, path, body, lockout = null) {
    const notice = lockout && lockedOut(this.world.ownName, body.confirm_within);
    this.lockout = lockout;
    if (notice) {
      this.result.replaceChildren(notice);
      close();
    }
    try {
      const answer = await this.client.request(method, path, body);
      close();
      await this.#changed(answer, notice);
    } catch (error) {
      if (!notice) throw error;
      if (error.code === NO_CONNECTION.code) return;
      // The dialog is closed, so it cannot show the error.
      notice.replaceWith(h("p", { class: "wrong" }, error.message));
      throw error;
    }
  }

  // Shows what this browser has changed.
  async #changed({ version }, notice = null) {
    this.base = version;
    this.result.replaceChildren(notice ?? "");
    // The new version can take a moment to be in the answers.
    for (let attempt = 0; attempt < 10 && this.present.version < version; attempt++) {
      if (attempt) await sleep(POLL_INTERVAL / 10);
      await this.#refresh();
    }
  }

  // Showing.

  // The pickers keep their groups if this fails. The header shows when the API does not answer.
  async #findGroups() {
    const draft = await this.client.request("POST", "/rule-drafts", { text: this.editor.value }).catch(() => this);
    this.groups = draft.groups;
    this.adding.refresh(this.groups, this.people);
  }

  #typed() {
    if (this.draft === null) this.base = this.present.version;
    this.draft = this.editor.value;
    this.lockout = null;
    this.previewed = null;
    this.result.replaceChildren();
    this.#show();
  }

  // Fetches the current rules of the mesh. The user's text is kept.
  async #refresh() {
    const found = await this.client.get(this.path);
    const before = this.present;
    if (found.highest < before.highest) return; // a newer answer came first
    this.present = found;
    const isSettled = found.highest >= this.base && !found.trial_until; // an answer can lag behind a change
    if (isSettled && isSame(this.editor.value, textOf(found))) this.draft = null;
    if (this.draft === null) this.editor.value = textOf(found);
    if (!isSame(textOf(found), textOf(before))) {
      // The preview was a comparison with the previous rules.
      if (this.previewed !== null) this.result.replaceChildren();
      this.previewed = this.lockout = null;
      if (before.trial_until && !found.trial_until) this.result.replaceChildren(ROLLED_BACK);
      this.#findGroups();
    } else if (this.lockout && found.highest > before.highest && !found.trial_until) {
      // The whole trial has passed while this browser was blocked.
      this.result.replaceChildren(ROLLED_BACK);
      this.previewed = this.lockout = null;
    }
    this.#show();
  }

  #show() {
    const { present, editor } = this;
    const end = (label, how, kind) => forAdmins(press(label, () => this.#change("POST", `${this.path}/${how}`), kind));
    const ends = present.trial_until ? [end("Roll back", "undo"), end("Keep", "confirm", "main")] : [];
    update(this.state, currentRules(present), ...ends);
    this.other.hidden = this.draft === null || isSame(editor.value, textOf(present));
    update(this.other, ...difference(present, textOf(present), () => this.#startAgain()));
    this.trial.hidden = Boolean(present.trial_until);
    this.undoing.hidden = !present.version || Boolean(present.trial_until);
    this.removal.hidden = present.text === null;
    this.enforcement.hidden = present.text === null;
    update(this.members, ...enforcing(present, (name) => this.rebind(name)));
  }

  #startAgain() {
    this.draft = null;
    this.editor.value = textOf(this.present);
    this.previewed = this.lockout = null;
    this.result.replaceChildren();
    this.#show();
    this.#findGroups();
  }
}

// Replaces the contents of an element if they are different, so that a selection and the focus stay where they are.
function update(element, ...parts) {
  const copy = element.cloneNode(false);
  copy.append(...parts.filter(Boolean));
  if (!copy.isEqualNode(element)) element.replaceChildren(...copy.childNodes);
}

const preview = (parts) => h("div", { class: "result" }, parts.flat(2));

function trialField(checked) {
  const box = h("input", { name: "trial", type: "checkbox", checked });
  return h("label", { class: "check" }, box, `Roll back after ${TRIAL} s, unless I press Keep`);
}

// Only Apply submits the form, because Enter presses the first button that does.
const press = (label, act, kind) => requestButton(label, act, () => {}, kind);
