// A text field that shows the numbers of its lines, and marks some of them.

import { h } from "./words.js";

export class Editor {
  // `oninput` is called when the user has changed the text.
  constructor(name, label, oninput) {
    this.field = h("textarea", {
      name,
      "aria-label": label,
      rows: 13,
      wrap: "off",
      spellcheck: "false",
      autocomplete: "off",
      autocapitalize: "off",
    });
    this.numbers = h("pre", { "aria-hidden": "true" });
    this.element = h("div", { class: "editor" }, this.numbers, this.field);
    this.field.addEventListener("scroll", () => this.#syncScroll());
    this.field.addEventListener("input", () => {
      this.mark([]);
      oninput();
    });
  }

  get value() {
    return this.field.value;
  }

  // The cursor stays where it is.
  set value(text) {
    if (text === this.value) return;
    const { selectionStart, selectionEnd, scrollTop } = this.field;
    this.field.value = text;
    this.field.setSelectionRange(selectionStart, selectionEnd);
    this.field.scrollTop = scrollTop;
    this.mark([]);
  }

  mark(lines) {
    const marked = new Set(lines);
    const numbers = this.value.split("\n").map((_, index) => index + 1);
    this.numbers.replaceChildren(
      ...numbers.map((number) => h("span", { class: marked.has(number) ? "wrong" : null }, `${number}\n`)),
    );
    this.#syncScroll();
  }

  // Selects a line, and scrolls to it.
  choose(line) {
    const lines = this.value.split("\n");
    const start = lines.slice(0, line - 1).join("\n").length + (line > 1 ? 1 : 0);
    this.field.focus();
    this.field.setSelectionRange(start, start + (lines[line - 1] ?? "").length);
    this.reveal(line);
  }

  reveal(line) {
    this.field.scrollTop = ((line - 6) / this.value.split("\n").length) * this.field.scrollHeight;
  }

  #syncScroll() {
    this.numbers.scrollTop = this.field.scrollTop;
  }
}
