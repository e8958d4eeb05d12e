// The tab "Rules": shows who may reach whom, checks and applies new rules, and says which members enforce them.

import { form } from "./dialog.js";
import { Editor } from "./editor.js";
import { card } from "./panel.js";
import { changes, difference, enforcing, mistakes, currentRules } from "./rules_parts.js";
import { h, sleep } from "./words.js";

const EXAMPLE = `# Members reach only what a rule allows. This one allows everything:
allow:
  - {from: all}

# Rules for some members, by their names or by tags. The tab Machines gives tags.
# groups:
#   admins: [ada, bo]
#   servers: tag:server
# allow:
#   - {from: admins, to: all}
#   - {from: all, to: servers, ports: [http, https, icmp]}
# tests:
#   - {from: cy, to: web-1, port: 22, reach: no}
`;
const TRIAL = 60; // seconds
const POLL_INTERVAL = 1000; // milliseconds between two polls of who enforces the rules
const MANY_MEMBERS = 1000; // larger meshes are polled less often

// Release 3 has signed texts with characters that reorder a line.
const spelledOut = (text) =>
  text?.replace(/[\u202a-\u202e\u2066-\u2069]/g, (found) => `\\u${found.codePointAt(0).toString(16)}`);

// A line of the text names the version that it is based on, so that no admin overwrites another's change.
const textOf = ({ text, version }) => spelledOut(text) ?? EXAMPLE + (version ? `# version: ${version}\n` : "");
const bare = (text) => text.replace(/^# version: \d+[ \t]*\n?/gm, "").trimEnd();
const isSame = (one, other) => bare(one) === bare(other);

export function showRules({ client, mesh }) {
  const container = h("div", { class: "stack" });
  let rules = null;
  return {
    parts: [card(`Rules of ${mesh.name}`, container)],
    async refresh() {
      if (rules) return;
      const present = await client.get(`/meshes/${mesh.id}/rules`);
      if (rules) return; // a later call was faster
      rules = new Rules(client, mesh, present);
      container.append(...rules.parts());
      rules.poll();
    },
  };
}

class Rules {
  // `present` is what the API says about the rules of the mesh.
  constructor(client, mesh, present) {
    this.client = client;
    this.mesh = mesh;
    this.path = `/meshes/${mesh.id}/rules`;
    this.present = present;
    this.previewed = null; // the text whose effects the user has seen
    this.warned = ""; // the button that has shown a warning, and acts if it is pressed again
    this.editor = new Editor("text", "Rules", () => this.#typed());
    this.state = h("div", { class: "standing", role: "status" });
    this.other = h("details", {});
    this.result = h("div", { class: "result", role: "status" });
    this.members = h("section", { class: "enforcing", "aria-label": "Who enforces the rules" });
    this.trial = h(
      "label",
      { class: "check" },
      h("input", { name: "trial", type: "checkbox" }),
      `Bring the former rules back after ${TRIAL} s, unless I press Keep`,
    );
    this.removal = press("remove", "Remove", "danger");
  }

  parts() {
    this.editor.value = this.draft ?? textOf(this.present);
    this.#show();
    const fields = [this.state, this.editor.element, this.other, this.result, this.trial];
    const act = async ({ press: name = "apply", text, trial }) => {
      const warned = this.warned === name;
      this.warned = "";
      await this[name](text, warned, trial === "on");
    };
    return [form(fields, "Apply", act, { beside: [press("check", "Check"), this.removal] }), this.members];
  }

  // Keeps the tab up to date while it is shown.
  async poll() {
    while (this.state.isConnected) {
      await sleep(this.present.members.length > MANY_MEMBERS ? 5 * POLL_INTERVAL : POLL_INTERVAL);
      // The page already shows when the API does not answer.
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

  // The actions of the buttons. `warned` is true if the previous press, of the same button, only showed a warning.

  async check(text) {
    const found = await this.client.request("POST", `${this.path}/check`, { text });
    const lines = found.mistakes.map((mistake) => mistake.line);
    this.editor.mark(lines);
    this.previewed = lines.length ? null : text;
    const choose = (line) => this.editor.choose(line);
    this.result.replaceChildren(...(lines.length ? mistakes : changes)(found, choose));
    return found;
  }

  // If somebody gains or loses anything, the first press shows that, and the second one applies the rules.
  async apply(text, warned, isTrial) {
    if (this.previewed !== text) {
      const found = await this.check(text);
      if (found.mistakes.length) return;
      if ([found.changes, found.unable, found.warnings, found.moved].some((rows) => rows.length)) {
        this.result.append(h("p", {}, "Press Apply again to do this."));
        return;
      }
    }
    const body = { text, strict: true, replace: warned, ...(isTrial ? { confirm_within: TRIAL } : {}) };
    try {
      await this.#changed(await this.client.request("PUT", this.path, body));
    } catch (error) {
      if (error.code !== "rules-changed") throw error;
      await this.#refresh();
      await this.check(text);
      this.warned = "apply";
      throw Object.assign(error, { hint: "Compare them with yours. To replace them, press Apply again." });
    }
  }

  async keep() {
    await this.#changed(await this.client.request("POST", `${this.path}/confirm`));
  }

  async undo() {
    await this.#changed(await this.client.request("POST", `${this.path}/undo`));
  }

  async remove(text, warned) {
    this.warned = "remove";
    if (!warned) throw new Error("Then all members reach everything. To do this, press Remove again.");
    const removed = await this.client.request("DELETE", this.path);
    // The text stays in the field, so that the rules can be applied again.
    this.editor.value = `${bare(this.editor.value)}\n# version: ${removed.version}\n`;
    this.draft = this.editor.value;
    await this.#changed(removed);
  }

  // Shows what this page has changed.
  async #changed({ version }) {
    this.result.replaceChildren();
    // The new version can take a moment to be in the answers.
    for (let attempt = 0; attempt < 10 && this.present.version < version; attempt++) {
      if (attempt) await sleep(POLL_INTERVAL / 10);
      await this.#refresh();
    }
  }

  // Showing.

  #typed() {
    this.draft = this.editor.value;
    this.previewed = null;
    this.warned = "";
    this.result.replaceChildren();
    this.#show();
  }

  // Fetches the current rules of the mesh. The user's text is kept.
  async #refresh() {
    const found = await this.client.get(this.path);
    const before = this.present;
    if (found.highest < before.highest) return; // a newer answer came first
    this.present = found;
    if (isSame(this.editor.value, textOf(found)) && !found.trial_until) this.draft = null;
    if (this.draft === null) this.editor.value = textOf(found);
    if (!isSame(textOf(found), textOf(before))) {
      // The preview was a comparison with the previous rules.
      if (this.previewed !== null) this.result.replaceChildren();
      this.previewed = null;
      if (before.trial_until && !found.trial_until) this.result.replaceChildren("The former rules are back.");
    }
    this.#show();
  }

  #show() {
    const { present, editor } = this;
    const ends = present.trial_until ? [press("undo", "Undo"), press("keep", "Keep", "main")] : [];
    update(this.state, currentRules(present), ...ends);
    this.other.hidden = this.draft === null || isSame(editor.value, textOf(present));
    update(this.other, ...difference(present, textOf(present), () => this.#startAgain()));
    this.trial.hidden = Boolean(present.trial_until);
    this.removal.hidden = present.text === null;
    update(this.members, ...enforcing(present));
  }

  #startAgain() {
    this.draft = null;
    this.editor.value = textOf(this.present);
    this.result.replaceChildren();
    this.#show();
  }
}

// Replaces the contents of an element if they are different, so that a selection and the focus stay where they are.
function update(element, ...parts) {
  const copy = element.cloneNode(false);
  copy.append(...parts.filter(Boolean));
  if (!copy.isEqualNode(element)) element.replaceChildren(...copy.childNodes);
}

const press = (name, label, kind) => h("button", { name: "press", value: name, class: kind }, label);
