// The table of members. Only the visible rows are in the page, so that it can sort and filter thousands.

import { comparable, readable } from "./names.js";
import { glyph, kindOf } from "./signs.js";
import { age, bytes, collator, count, h, path, plural } from "./words.js";
import { marksOf } from "./world.js";

const HEIGHTS = { wide: 30, narrow: 50 }; // pixels of a row; on a narrow screen it has two lines
export const NARROW = matchMedia("(max-width: 900px)");
const OVERSCAN = 6; // additional rows above and below the visible ones

const text = (name) => ({ value: (line) => line.row[name] ?? "", compare: collator.compare });
const number = (value, show) => ({ value, compare: (one, other) => one - other, show, number: true });
const NEVER = Number.MAX_SAFE_INTEGER;

export const COLUMNS = [
  {
    name: "state",
    title: "State",
    ...text("condition"),
    cell: (line) => [glyph(kindOf(line.node), line.row.condition), h("span", {}, line.row.condition)],
  },
  { name: "name", title: "Name", ...text("name"), cell: nameCell },
  { name: "mesh", title: "Mesh", value: (line) => line.mesh.name, compare: collator.compare },
  { name: "ipv4", title: "IPv4", ...text("ipv4"), mono: true },
  { name: "shares", title: "Shares", value: (line) => line.row.shares.join(", "), compare: collator.compare, mono: true },
  { name: "path", title: "Path", value: (line) => path(line.row), compare: collator.compare },
  { name: "address", title: "Address", ...text("address"), mono: true },
  { name: "role", title: "Role", ...text("role") },
  {
    name: "endpoint",
    title: "Endpoint",
    value: (line) => line.row.endpoints[0] ?? "",
    compare: collator.compare,
    mono: true,
  },
  {
    name: "handshake",
    title: "Handshake",
    ...number(
      (line) => line.row.handshake_age ?? NEVER,
      (value) => (value === NEVER ? "–" : age(value)),
    ),
  },
  { name: "received", title: "Received", ...number((line) => line.row.received, bytes) },
  { name: "sent", title: "Sent", ...number((line) => line.row.sent, bytes) },
];

function nameCell(line) {
  // Shared networks have a column.
  const marks = line.marks.filter((mark) => mark !== "sharing");
  return [
    line.row.name,
    line.row.alias ? h("small", { title: "its alias" }, line.row.alias) : null,
    ...marks.map((mark) => h("span", { class: `mark ${mark}` }, mark === "self" ? "this node" : mark)),
  ];
}

export class Table {
  constructor(container, { onchoose }) {
    this.container = container;
    this.onchoose = onchoose;
    this.lines = [];
    this.shown = [];
    this.sort = { column: COLUMNS[1], down: false };
    this.filter = "";
    this.states = new Set();
    this.chosen = null;
    this.head = h(
      "div",
      { class: "row head", role: "row" },
      COLUMNS.map((column) => this.#header(column)),
    );
    this.body = h("div", { class: "rows", role: "rowgroup" });
    this.none = h("p", { class: "none", hidden: true }, "No member matches.");
    container.append(this.head, this.body, this.none);
    container.addEventListener("scroll", () => this.#scheduleRender());
    container.addEventListener("keydown", (event) => this.#onKey(event));
    new ResizeObserver(() => this.#scheduleRender()).observe(container);
  }

  get height() {
    return NARROW.matches ? HEIGHTS.narrow : HEIGHTS.wide;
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
          row.node,
          row.address,
          row.ipv4,
          ...row.shares,
          row.description,
          row.wireguard,
          meshes.get(id).name,
          ...row.endpoints,
          ...row.services.map((service) => service.name),
          ...row.tags,
        ];
        const marks = [...marksOf(row), ...(node.marks.has("bridge") ? ["bridge"] : [])];
        this.lines.push({ node, row, marks, mesh: meshes.get(id), words: searchable(words.join("\n")) });
      }
    }
    const { classList } = this.container;
    classList.toggle("one-mesh", Boolean(only) || meshes.size < 2);
    classList.toggle("no-ipv4", !this.lines.some((line) => line.row.ipv4));
    classList.toggle("no-shares", !this.lines.some((line) => line.row.shares.length));
    this.arrange();
  }

  // Says how many lines there are.
  get summary() {
    if (this.matching) return `${count(this.shown.length)} of ${count(this.lines.length)} shown`;
    const phones = this.lines.filter((line) => line.row.role === "phone").length;
    return plural(this.lines.length - phones, "member") + (phones ? `, ${plural(phones, "phone")}` : "");
  }

  // Filters and sorts the lines. `matching` gets the ids of their nodes, or null for all.
  arrange() {
    const filters = this.filter.toLowerCase().split(/\s+/).filter(Boolean).map(filterFor);
    const found = this.lines.filter(
      (line) => (!this.states.size || this.states.has(line.row.condition)) && filters.every((one) => one(line)),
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

  choose(id, reveal = true) {
    this.chosen = id;
    const at = this.shown.findIndex((line) => line.node.id === id);
    if (reveal && at >= 0) {
      const room = this.container.clientHeight - 2 * this.height;
      if (at * this.height < this.container.scrollTop) this.container.scrollTop = at * this.height;
      else if (at * this.height > this.container.scrollTop + room) this.container.scrollTop = at * this.height - room;
    }
    this.#scheduleRender();
  }

  #header(column) {
    const title = h("button", { type: "button", tabindex: "-1", onclick: () => this.#sortBy(column) }, column.title);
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
    this.sort = {
      column,
      down: this.sort.column === column ? !this.sort.down : Boolean(column.number && column.name !== "handshake"),
    };
    [...this.head.children].forEach((cell, index) => {
      const how = COLUMNS[index] === column ? (this.sort.down ? "descending" : "ascending") : "none";
      cell.setAttribute("aria-sort", how);
    });
    this.arrange();
  }

  #scheduleRender() {
    this.pending ??= requestAnimationFrame(() => {
      this.pending = null;
      this.#render();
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
  }

  #line(line, index) {
    const cells = COLUMNS.map((column) => {
      const value = column.value(line);
      const inside = column.cell ? column.cell(line) : [column.show ? column.show(value) : value];
      return h(
        "div",
        {
          class: `cell ${column.name}${column.mono ? " mono" : ""}${column.number ? " number" : ""}`,
          role: "gridcell",
          title: column.name === "shares" ? value : null,
        },
        inside,
      );
    });
    const chosen = line.node.id === this.chosen;
    const element = h(
      "div",
      { class: `row ${line.row.condition}`, role: "row", "aria-rowindex": index + 2, "aria-selected": String(chosen) },
      cells,
    );
    element.addEventListener("click", (event) => this.onchoose(line.node.id, event.shiftKey));
    element.style.transform = `translateY(${index * this.height}px)`;
    return element;
  }

  #onKey(event) {
    const page = Math.floor(this.container.clientHeight / this.height) - 2;
    const by = { ArrowDown: 1, ArrowUp: -1, PageDown: page, PageUp: -page, Home: -Infinity, End: Infinity }[event.key];
    if (by === undefined || !this.shown.length) return;
    event.preventDefault();
    const at = this.shown.findIndex((line) => line.node.id === this.chosen);
    const next = Math.min(this.shown.length - 1, Math.max(0, (at < 0 ? -1 : at) + by));
    this.onchoose(this.shown[next].node.id, false);
  }
}

// Names in other scripts are found as people write them, too.
const searchable = (text) => (text.includes("xn--") ? `${text}\n${readable(text)}` : text).toLowerCase();

// Turns a word of the filter into a test for a line.
function filterFor(word) {
  const [, field, value] = word.match(/^(state|role|mesh|is|tag):(.+)$/) ?? [];
  if (field === "is") return (line) => line.marks.includes(value);
  if (field === "state") return (line) => line.row.condition.startsWith(value);
  if (field === "tag") return (line) => line.row.tags.map(comparable).includes(comparable(value));
  if (field === "mesh") return (line) => comparable(line.mesh.name).startsWith(comparable(value));
  if (field) return (line) => line.row[field].startsWith(value);
  return (line) => line.words.includes(word);
}
