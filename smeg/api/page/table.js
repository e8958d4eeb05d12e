// The table of machines. Only the visible rows are in the page, so that it can sort and filter thousands.

import { clickEnded, keepingSelection } from "./clicks.js";
import { COLUMNS, descriptionOf, tagsWidth } from "./columns.js";
import { comparable, readable } from "./names.js";
import { collator, count, h, plural, splitWords, statusWords } from "./words.js";
import { marksOf } from "./world.js";

const HEIGHTS = { roomy: 46, dense: 32, narrow: 54 }; // pixels of a row; on a narrow screen it has two lines
const MAX_ROOMY = 14; // a longer table has dense rows
export const NARROW = matchMedia("(max-width: 760px)");
const SHORT_STATUS = 12; // characters that fit the narrow status column
const OVERSCAN = 6; // additional rows above and below the visible ones

export class Table {
  // One line at a time is *chosen*, and its details are shown. Any number of lines are *selected* by their checkboxes.
  constructor(container, { onchoose, onselect, onextend }) {
    this.container = container;
    this.onchoose = onchoose;
    this.onselect = onselect;
    this.onextend = onextend;
    this.lines = [];
    this.shown = [];
    this.sort = { column: COLUMNS[0], down: false };
    this.filter = "";
    this.states = new Set();
    this.chosen = null; // the key of a line
    this.selected = new Set(); // the keys of lines
    this.columns = COLUMNS;
    this.all = h("input", { type: "checkbox", "aria-label": "Select all machines that are shown" });
    this.all.addEventListener("change", () => this.select(this.shown, this.all.checked));
    this.headers = new Map(COLUMNS.map((column) => [column, this.#header(column)]));
    const first = h("div", { class: "cell select", role: "columnheader" }, this.all);
    const head = h("div", { class: "row head", role: "row" }, first, [...this.headers.values()]);
    this.body = h("div", { class: "rows", role: "rowgroup" });
    this.none = h("p", { class: "none", hidden: true }, "No machine matches.");
    container.append(head, this.body, this.none);
    container.addEventListener("scroll", () => this.#scheduleRender());
    // A shift-click shows a path. The browser would also select the text up to it.
    this.body.addEventListener("mousedown", (event) => event.shiftKey && event.preventDefault());
    container.addEventListener("keydown", (event) => this.#onKey(event));
    new ResizeObserver(() => this.#scheduleRender()).observe(container);
  }

  get height() {
    if (NARROW.matches) return HEIGHTS.narrow;
    return this.lines.length > MAX_ROOMY ? HEIGHTS.dense : HEIGHTS.roomy;
  }

  show(world, only) {
    const meshes = new Map(world.meshes.map((mesh) => [mesh.id, mesh]));
    this.lines = [];
    for (const node of world.nodes.values()) {
      for (const [id, row] of node.rows) {
        if (only && id !== only) continue;
        const words = [
          row.name,
          row.alias,
          row.dnsName,
          row.node,
          row.address,
          row.ipv4,
          ...row.shares,
          row.description,
          row.wireguard,
          meshes.get(id).name,
          ...row.endpoints,
          ...row.services.map((service) => service.name),
          row.owner,
          ...row.tags,
        ];
        const marks = [...marksOf(row), ...(node.marks.has("bridge") ? ["bridge"] : [])];
        const key = `${id}-${node.id}`;
        const line = { key, node, row, marks, mesh: meshes.get(id) };
        this.lines.push({ ...line, words: searchable(words.join("\n")), description: descriptionOf(marks, row) });
      }
    }
    this.columns = COLUMNS.filter((column) => column.isWanted?.(this.lines) ?? true);
    for (const [column, header] of this.headers) header.hidden = !this.columns.includes(column);
    this.container.classList.toggle(
      "has-ipv6",
      this.lines.some((line) => line.row.address && !line.row.ipv4),
    );
    this.container.classList.toggle(
      "has-long-status",
      this.lines.some(({ row }) => statusWords(row).length > SHORT_STATUS || row.status === "expired"),
    );
    const widestTags = this.lines.reduce((widest, line) => Math.max(widest, tagsWidth(line.row)), 0);
    this.container.style.setProperty("--tags-width", `${widestTags}px`);
    this.selected = new Set(this.selectedLines.map((line) => line.key));
    this.arrange();
  }

  get selectedLines() {
    return this.lines.filter((line) => this.selected.has(line.key));
  }

  select(lines, isSelected) {
    for (const { key } of lines) {
      if (isSelected) this.selected.add(key);
      else this.selected.delete(key);
    }
    this.#scheduleRender();
    this.onselect();
  }

  // Says how many lines there are.
  get summary() {
    if (this.matching) return `${count(this.shown.length)} of ${count(this.lines.length)} shown`;
    const phones = this.lines.filter((line) => line.row.role === "phone").length;
    const nodes = new Set(this.lines.filter((line) => !line.row.isOut).map((line) => line.node)).size;
    return plural(nodes - phones, "member") + (phones ? `, ${plural(phones, "device")}` : "");
  }

  // Filters and sorts the lines. `matching` gets the ids of their nodes, or null for all.
  arrange() {
    const filters = splitWords(this.filter.toLowerCase()).map((word) => filterFor(word, this.lines));
    const found = this.lines.filter(
      (line) => (!this.states.size || this.states.has(line.row.status)) && filters.every((one) => one(line)),
    );
    const { column, down } = this.sort;
    const keyed = found.map((line) => [column.value(line), line]);
    keyed.sort(
      ([one, a], [other, b]) =>
        (down ? -1 : 1) * column.compare(one, other) || collator.compare(a.row.name, b.row.name),
    );
    this.shown = keyed.map(([, line]) => line);
    this.matching = filters.length || this.states.size ? new Set(this.shown.map((line) => line.node.id)) : null;
    this.container.setAttribute("aria-rowcount", this.shown.length + 1);
    this.none.hidden = this.shown.length > 0 || !this.lines.length;
    this.#scheduleRender();
  }

  // A node in several meshes has several lines. If one of them is chosen already, that line stays chosen.
  choose(id) {
    const lines = this.shown.filter((line) => line.node.id === id);
    const line = lines.find((one) => one.key === this.chosen) ?? lines[0];
    this.chosen = line?.key ?? null;
    const at = this.shown.indexOf(line);
    if (at >= 0) {
      const room = this.container.clientHeight - 2 * this.height;
      if (at * this.height < this.container.scrollTop) this.container.scrollTop = at * this.height;
      else if (at * this.height > this.container.scrollTop + room) this.container.scrollTop = at * this.height - room;
    }
    this.#scheduleRender();
  }

  #header(column) {
    const title = h("button", { type: "button", onclick: () => this.#sortBy(column) }, column.title);
    return h(
      "div",
      {
        class: `cell ${column.name}`,
        role: "columnheader",
        "aria-sort": column === this.sort.column ? "ascending" : "none",
      },
      title,
    );
  }

  #sortBy(column) {
    this.sort = { column, down: this.sort.column === column ? !this.sort.down : column.kind === "number" };
    for (const [one, header] of this.headers) {
      header.setAttribute("aria-sort", one === column ? (this.sort.down ? "descending" : "ascending") : "none");
    }
    this.arrange();
  }

  #scheduleRender() {
    this.pending ??= requestAnimationFrame(async () => {
      await clickEnded();
      this.pending = null;
      keepingSelection(() => this.#render());
    });
  }

  #render() {
    const first = Math.max(0, Math.floor(this.container.scrollTop / this.height) - OVERSCAN);
    const last = Math.min(
      this.shown.length,
      Math.ceil((this.container.scrollTop + this.container.clientHeight) / this.height) + OVERSCAN,
    );
    this.body.style.height = `${this.shown.length * this.height}px`;
    const rows = this.shown.slice(first, last).map((line, index) => this.#line(line, first + index));
    this.body.replaceChildren(...rows);
    const chosen = this.body.querySelector("[aria-current]");
    if (chosen) this.container.setAttribute("aria-activedescendant", chosen.id);
    else this.container.removeAttribute("aria-activedescendant");
    const selected = this.shown.filter((line) => this.selected.has(line.key)).length;
    this.all.checked = selected > 0 && selected === this.shown.length;
    this.all.indeterminate = selected > 0 && !this.all.checked;
  }

  #line(line, index) {
    const cells = this.columns.map((column) => {
      const value = column.value(line);
      const title = typeof value === "string" && value ? value : null; // for a text that is cut off
      const attributes = { class: `cell ${column.name} ${column.kind ?? ""}`, role: "gridcell", title };
      return h("div", attributes, column.cell?.(line) ?? value);
    });
    const isSelected = this.selected.has(line.key);
    const box = h("input", {
      type: "checkbox",
      tabindex: "-1",
      checked: isSelected,
      "aria-label": `Select ${line.row.name}`,
    });
    const attributes = {
      id: `line-${index}`,
      class: `row ${line.row.status}`,
      role: "row",
      "aria-rowindex": index + 2,
      "aria-selected": String(isSelected),
      "aria-current": line.key === this.chosen && "true",
    };
    const element = h("div", attributes, h("div", { class: "cell select", role: "gridcell" }, box), cells);
    element.addEventListener("click", (event) => {
      this.container.focus({ preventScroll: true });
      if (event.target.closest(".select")) this.select([line], !this.selected.has(line.key));
      else if (event.target.closest(".extend")) this.onextend(line.node);
      else if (event.shiftKey && this.chosen) this.onchoose(line.node.id, true);
      else this.#chooseLine(line);
    });
    element.style.height = `${this.height}px`;
    element.style.transform = `translateY(${index * this.height}px)`;
    // Rows are replaced at each refresh, so they cannot keep the focus. The details have the same buttons.
    for (const button of element.querySelectorAll("button")) button.tabIndex = -1;
    return element;
  }

  #chooseLine(line) {
    this.chosen = line.key;
    this.onchoose(line.node.id, false);
  }

  #onKey(event) {
    const at = this.shown.findIndex((line) => line.key === this.chosen);
    if (event.key === " " && event.target === this.container && at >= 0) {
      event.preventDefault();
      return this.select([this.shown[at]], !this.selected.has(this.chosen));
    }
    const page = Math.floor(this.container.clientHeight / this.height) - 2;
    const by = { ArrowDown: 1, ArrowUp: -1, PageDown: page, PageUp: -page, Home: -Infinity, End: Infinity }[event.key];
    if (by === undefined || !this.shown.length) return;
    event.preventDefault();
    this.#chooseLine(this.shown[Math.min(this.shown.length - 1, Math.max(0, at + by))]);
  }
}

// Names in other scripts are found as people write them, too.
const searchable = (text) => (text.includes("xn--") ? `${text}\n${readable(text)}` : text).toLowerCase();

const NAMES_OF = {
  is: ({ marks }) => (marks.includes("phone") ? [...marks, "device"] : marks),
  tag: ({ row }) => row.tags,
  user: ({ row }) => [row.owner],
  mesh: ({ mesh }) => [mesh.name],
};

// Turns a word of the filter into a test for a line.
function filterFor(word, lines) {
  const [, field, value] = word.match(/^(state|role|mesh|is|tag|user):(.+)$/) ?? [];
  if (field in NAMES_OF) {
    const wanted = comparable(value);
    const names = (line) => NAMES_OF[field](line).map(comparable);
    const hasWhole = (line) => names(line).includes(wanted);
    // A whole name finds no longer ones, because "Select all" may follow.
    return lines.some(hasWhole) ? hasWhole : (line) => names(line).some((name) => name.startsWith(wanted));
  }
  if (field === "state")
    return ({ row }) => [row.status, row.presence, row.condition].some((one) => one.startsWith(value));
  if (field) return (line) => line.row[field].startsWith(value);
  // Only whole words of the description count, or "mac" would find "this machine".
  return (line) => line.words.includes(word) || line.description.includes(word);
}
