// The picture of the meshes on a canvas. It is only drawn again when something has changed, so that thousands of nodes
// cost nothing otherwise.

import { layout } from "./layout.js";
import { paint } from "./painting.js";
import { kindOf } from "./signs.js";
import { lastHops, MAX_SMALL } from "./small_map.js";
import { collator } from "./words.js";

const FILLING_SCALE = 1.3; // of a mesh that fills the canvas

export class Graph {
  constructor(canvas, { onchoose, onhover }) {
    this.canvas = canvas;
    this.context = canvas.getContext("2d");
    this.onchoose = onchoose;
    this.onhover = onhover;
    this.camera = { x: 0, y: 0, scale: 1 };
    this.movedByUser = false; // whether the user has moved or zoomed the picture
    this.height = 0; // in pixels, when the picture was last visible
    this.nodes = [];
    this.hubs = []; // the circles of the meshes
    this.positions = new Map();
    this.chosen = null;
    this.hovered = null;
    this.highlightedPath = [];
    this.matching = null; // ids of the nodes that match the filter; null for all
    this.pulsing = new Map(); // time of the last event by node id
    this.reducedMotion = matchMedia("(prefers-reduced-motion: reduce)");
    new ResizeObserver(() => this.#resize()).observe(canvas);
    this.#listen();
  }

  show(world, only) {
    const meshes = world.meshes.filter((mesh) => !only || mesh.id === only);
    const shown = new Set(meshes.map((mesh) => mesh.id));
    const present = [...world.nodes.values()].filter((node) => !node.first.isOut);
    const nodes = present.filter((node) => [...node.rows.keys()].some((mesh) => shown.has(mesh)));
    nodes.sort((one, other) => collator.compare(one.name, other.name) || (one.id < other.id ? -1 : 1));
    const drawn = meshes.map((mesh) => ({
      id: mesh.id,
      name: mesh.name,
      online: world.onlineIn(mesh),
      count: mesh.members,
      members: nodes
        .filter((node) => node.rows.has(mesh.id))
        .map((node) => {
          const row = node.rows.get(mesh.id);
          const bridge = [...node.rows.keys()].filter((id) => shown.has(id)).length > 1;
          return { id: node.id, client: row.role !== "peer", relay: row.via[0]?.node, bridge, self: row.self };
        }),
    }));
    const distantMeshes = world.distantMeshes.filter(
      (distant) => shown.has(distant.from) || !world.meshes.some((m) => m.id === distant.from),
    );
    const otherTab = only !== this.only;
    this.only = only;
    this.small = nodes.length <= MAX_SMALL;
    this.hops = this.small ? lastHops(nodes, shown) : [];
    const { positions, hubs } = layout(drawn, meshes.length ? distantMeshes : [], this.small ? this.#room() : null);
    Object.assign(this, { nodes, positions, hubs, world, shown });
    this.kinds = new Map(nodes.map((node) => [node.id, kindOf(node)]));
    this.dense = nodes.length > 150;
    this.radius = this.dense || (hubs[0]?.fillsCanvas && nodes.length > MAX_SMALL / 2) ? 6 : 8.5;
    // A circle also grows without a new member, for example when a client takes another relay.
    if (otherTab || !this.movedByUser) this.fit();
    this.draw();
  }

  // The size of the canvas in the coordinates of the layout, without the margins for names.
  #room() {
    const { clientWidth, clientHeight } = this.canvas;
    const [width, height] = [clientWidth - Math.min(170, clientWidth / 4), clientHeight - 96];
    return { width: Math.max(1, width) / FILLING_SCALE, height: Math.max(1, height) / FILLING_SCALE };
  }

  fit() {
    if (!this.hubs.length || !this.canvas.clientWidth) return;
    const edges = this.hubs.map((hub) => [
      hub.x - hub.radius,
      hub.y - hub.radius,
      hub.x + hub.radius,
      hub.y + hub.radius,
    ]);
    const [left, top] = [0, 1].map((side) => Math.min(...edges.map((edge) => edge[side])));
    const [right, bottom] = [2, 3].map((side) => Math.max(...edges.map((edge) => edge[side])));
    const width = this.canvas.clientWidth - 48;
    const height = this.canvas.clientHeight - (this.small ? 80 : 28);
    const scale = Math.min(1.9, width / (right - left), height / (bottom - top));
    this.camera = { x: (left + right) / 2, y: (top + bottom) / 2, scale: Math.max(scale, 0.02) };
    if (this.hubs[0].fillsCanvas) this.camera = { x: 0, y: 4, scale: FILLING_SCALE };
    this.movedByUser = false;
    this.draw();
  }

  zoom(factor, at) {
    const { camera } = this;
    const before = at && this.#toPicture(at);
    camera.scale = Math.min(8, Math.max(0.02, camera.scale * factor));
    if (before) {
      const after = this.#toPicture(at);
      camera.x += before.x - after.x;
      camera.y += before.y - after.y;
    }
    this.movedByUser = true;
    this.draw();
  }

  // Makes a node pulse after an event.
  pulse(id) {
    this.pulsing.set(id, performance.now());
    this.draw();
  }

  draw() {
    this.pending ??= requestAnimationFrame(() => {
      this.pending = null;
      paint(this);
    });
  }

  recolour() {
    this.colours = null;
    this.draw();
  }

  // Chooses the next node in a direction, for the arrow keys.
  step(dx, dy) {
    const from = this.positions.get(this.chosen) ?? { x: this.camera.x, y: this.camera.y };
    let best = null;
    let min = Infinity;
    for (const [id, point] of this.positions) {
      const [x, y] = [point.x - from.x, point.y - from.y];
      const along = x * dx + y * dy;
      const across = Math.abs(x * dy - y * dx);
      if (id === this.chosen || along <= 0.5 || across > along * 2) continue;
      if (along + 2 * across < min) [best, min] = [id, along + 2 * across];
    }
    if (best) this.onchoose(best, false);
  }

  colour(name) {
    this.colours ??= new Map();
    if (!this.colours.has(name)) {
      this.colours.set(name, getComputedStyle(this.canvas).getPropertyValue(`--${name}`).trim());
    }
    return this.colours.get(name);
  }

  #resize() {
    const ratio = devicePixelRatio || 1;
    const { clientHeight } = this.canvas;
    // When a banner takes some of the room, the part that the user has chosen stays in sight.
    if (this.hubs[0]?.fillsCanvas) this.show(this.world, this.only);
    else if (clientHeight && this.height) this.camera.scale *= clientHeight / this.height;
    this.height = clientHeight || this.height;
    this.canvas.width = Math.round(this.canvas.clientWidth * ratio);
    this.canvas.height = Math.round(this.canvas.clientHeight * ratio);
    if (!this.movedByUser) this.fit();
    this.draw();
  }

  // Converts a point on the screen to the coordinates of the layout. `screen` does the reverse.
  #toPicture({ x, y }) {
    const { camera, canvas } = this;
    return {
      x: camera.x + (x - canvas.clientWidth / 2) / camera.scale,
      y: camera.y + (y - canvas.clientHeight / 2) / camera.scale,
    };
  }

  screen({ x, y }) {
    const { camera, canvas } = this;
    return {
      x: (x - camera.x) * camera.scale + canvas.clientWidth / 2,
      y: (y - camera.y) * camera.scale + canvas.clientHeight / 2,
    };
  }

  radiusOf(node) {
    const grown = node.marks.has("self") || node.marks.has("leader") || node.marks.has("bridge") ? 1.35 : 1;
    const sized = this.radius * grown * (node.first.role === "peer" ? 1 : 0.74);
    if (!this.dense) return sized;
    // When zoomed out, every node is still a visible dot, and those that are not online are larger.
    const min = (node.state === "online" ? 1.5 : 3.1) * this.pixel;
    return Math.max(sized, min);
  }

  #pointerPosition(event) {
    const frame = this.canvas.getBoundingClientRect();
    return { x: event.clientX - frame.left, y: event.clientY - frame.top };
  }

  #nodeAt(at) {
    const pointer = this.#toPicture(at);
    let best = null;
    let min = Math.max(this.radius * 1.6, 12 / this.camera.scale);
    for (const [id, point] of this.positions) {
      const length = Math.hypot(point.x - pointer.x, point.y - pointer.y);
      if (length < min) [best, min] = [id, length];
    }
    return best;
  }

  #listen() {
    const { canvas } = this;
    let drag = null;
    canvas.addEventListener("pointerdown", (event) => {
      drag = { ...this.#pointerPosition(event), moved: false };
      canvas.setPointerCapture(event.pointerId);
    });
    canvas.addEventListener("pointermove", (event) => {
      const at = this.#pointerPosition(event);
      if (drag) {
        if (Math.hypot(at.x - drag.x, at.y - drag.y) > 3 || drag.moved) {
          this.camera.x -= (at.x - drag.x) / this.camera.scale;
          this.camera.y -= (at.y - drag.y) / this.camera.scale;
          drag = { ...at, moved: true };
          this.movedByUser = true;
          this.draw();
        }
        return;
      }
      const found = this.#nodeAt(at);
      if (found === this.hovered) return;
      this.hovered = found;
      canvas.classList.toggle("over", Boolean(found));
      this.onhover(found, at);
      this.draw();
    });
    canvas.addEventListener("pointerup", (event) => {
      if (drag && !drag.moved) this.onchoose(this.#nodeAt(this.#pointerPosition(event)), event.shiftKey);
      drag = null;
    });
    canvas.addEventListener("pointerleave", () => {
      this.hovered = null;
      this.onhover(null);
      this.draw();
    });
    canvas.addEventListener(
      "wheel",
      (event) => {
        event.preventDefault();
        this.zoom(Math.exp(-event.deltaY * 0.0015), this.#pointerPosition(event));
      },
      { passive: false },
    );
    canvas.addEventListener("dblclick", () => this.fit());
  }
}
