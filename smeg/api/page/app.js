// The page. `begin` checks the token. Then `refresh` fetches the meshes into a World (world.js), every few seconds and
// after each event, and `show` passes it to the parts of the page:
//
//   graph.js               the picture; layout.js positions the nodes, and painting.js and labels.js draw them
//   table.js               the table of members, with its columns
//   overview.js, detail.js the side panel, without and with a selected node
//   paths.js               the path between two nodes
//   frame.js, attention.js tabs, filters and the legend; problems and notes
//
// Buttons open dialogs (dialog.js), which call the API (client.js). They are in devices.js, dialogs.js, invitations.js,
// members.js, profile.js, rules.js, exits.js, shares.js, given_names.js and lookups.js.

import { nextView, PREFERS_DARK, restoreTheme, toggleTheme } from "./appearance.js";
import { showAttention } from "./attention.js";
import { Client, SIGNED_OUT, signIn, storeToken } from "./client.js";
import { showDetail, showEvents } from "./detail.js";
import { showDevices } from "./device_table.js";
import { addDevice } from "./devices.js";
import * as dialogs from "./dialogs.js";
import { givenNames } from "./given_names.js";
import { exits } from "./exits.js";
import * as frame from "./frame.js";
import { Graph } from "./graph.js";
import * as invitations from "./invitations.js";
import { lookUp } from "./lookups.js";
import * as members from "./members.js";
import { showOverview } from "./overview.js";
import { describePath } from "./paths.js";
import * as profile from "./profile.js";
import { rules } from "./rules.js";
import { shares } from "./shares.js";
import { NARROW, Table } from "./table.js";
import { byId, errorText, h, sleep } from "./words.js";
import { World } from "./world.js";

const REFRESH_INTERVAL = 5000; // milliseconds between two refreshes
const RECONNECT_DELAY = 2000; // milliseconds until the event stream is opened again
const EVENT_DELAY = 400; // milliseconds from an event to the refresh, because several events often come together

const world = new World();
const view = { mesh: null, chosen: null };
let client = null;
let timer = 0;
let lastRefresh = 0; // the number of the last refresh; answers to earlier ones are dropped

const graph = new Graph(byId("graph"), {
  onchoose: choose,
  onhover: (id, at) => frame.showTip(world.nodes.get(id), at),
});
const table = new Table(byId("table"), { onchoose: choose });

// Getting data.

async function refresh() {
  clearTimeout(timer);
  const current = ++lastRefresh;
  try {
    const [status, routes] = await Promise.all([client.get("/status"), client.get("/routes")]);
    const { meshes } = status;
    const members = await Promise.all(
      meshes.map((mesh) => client.get(`/meshes/${mesh.id}/members`).catch(() => ({ members: [] }))),
    );
    if (current !== lastRefresh) return;
    world.update(status, meshes, members, routes.routes, Date.now());
    if (view.mesh && !meshes.some((mesh) => mesh.id === view.mesh)) view.mesh = null;
    show();
  } catch (error) {
    if (error.status === 401) return signOut(SIGNED_OUT);
    frame.showLive(false, error.message);
  }
  timer = setTimeout(refresh, refreshInterval());
}

function refreshInterval() {
  if (document.hidden) return 6 * REFRESH_INTERVAL;
  return world.nodes.size > 1000 ? 2 * REFRESH_INTERVAL : REFRESH_INTERVAL;
}

async function followEvents() {
  let lastEventId = "";
  const current = client;
  while (client === current) {
    try {
      for await (const { kind, id, data } of current.events(lastEventId)) {
        lastEventId = id ?? lastEventId;
        frame.showLive(kind !== "away", kind === "away" ? data.message : "");
        if (kind === "there") lastEventId ||= `${data.run}:${data.next - 1}`;
        if (kind === "there" || kind === "away") continue;
        world.addEvent(data);
        document.dispatchEvent(new CustomEvent("happened", { detail: data }));
        graph.pulse(data.node);
        showEvents(byId("events"), world.events, (found) => choose(found, false));
        clearTimeout(timer);
        timer = setTimeout(refresh, EVENT_DELAY);
      }
    } catch (error) {
      frame.showLive(false, error.message);
    }
    await sleep(RECONNECT_DELAY);
  }
}

// Showing data.

function show() {
  frame.showTabs(world, view.mesh, selectMesh);
  showAttention(world.status, { showStates, showRules });
  byId("invite").disabled = byId("add-phone").disabled = !world.meshes.length;
  byId("devices").hidden = world.nodes.size === world.members.length;
  frame.showChips(world, view.mesh, table.states, toggleState);
  graph.show(world, view.mesh);
  frame.showLegend(graph.nodes);
  table.show(world, view.mesh);
  showMatches();
  if (view.chosen && !world.nodes.has(view.chosen)) choose(null);
  showSidePanel();
  frame.showEmpty(world, {
    invite,
    make: () => dialogs.makeMesh(client, changed),
    join: () => dialogs.join(client, changed),
  });
  const summary = world.meshes.map((mesh) => `${mesh.name}: ${mesh.alive} of ${mesh.members} members alive`);
  byId("graph").setAttribute("aria-label", summary.join("; ") || "This node is not in a mesh");
}

function selectMesh(mesh) {
  view.mesh = mesh;
  show();
}

function showStates(states) {
  table.states = new Set(states);
  byId("search").value = table.filter = "";
  selectMesh(null);
}

const showRules = (mesh) => toastOnError(rules(client, mesh));

function toggleState(state) {
  if (!table.states.delete(state)) table.states.add(state);
  refilter();
}

function refilter() {
  frame.showChips(world, view.mesh, table.states, toggleState);
  table.arrange();
  showMatches();
}

function showMatches() {
  graph.matching = table.matching;
  graph.draw();
  byId("shown").textContent = table.summary;
}

function showSidePanel() {
  if (world.nodes.has(view.chosen)) showDetail(byId("detail"), world, view.chosen, { actions });
  else showOverview(byId("detail"), world, view.mesh, { choose, remove: removeDevice });
}

function actions(node) {
  const button = (text, act, kind = null) => h("button", { type: "button", class: kind, onclick: act }, text);
  const dialog = (text, open, kind) => button(text, () => open(client, world, node, changed), kind);
  if (node.marks.has("self"))
    return [
      dialog("Alias, description…", profile.editAlias),
      dialog("Services…", profile.editServices),
      dialog("Rights…", members.rights),
      dialog("New key…", profile.rotateKey),
    ];
  const mesh = world.meshesOf(node)[0];
  const tests = [button("Path from here", () => showPath(world.self?.id, node.id)), button("Ping", () => ping(node))];
  if (node.marks.has("phone"))
    return [...tests, button(node.first.added_here ? "Remove…" : "Evict…", () => removeDevice(node.first), "danger")];
  return [
    ...tests,
    dialog("Rights…", members.rights),
    button("Make admin…", () => toastOnError(members.admins(client, world, mesh, changed, node.id))),
    dialog("Evict…", members.evict, "danger"),
  ];
}

const removeDevice = (row) => (row.added_here ? members.removeDevice : members.evictDevice)(client, row, changed);

// Shows the error of an action that has no dialog.
const toastOnError = (work) => work.catch((error) => toast(errorText(error)));

// Actions of the user.

function choose(id, second = false) {
  if (second && id && view.chosen && id !== view.chosen) {
    showPath(view.chosen, id);
    return;
  }
  view.chosen = world.nodes.has(id) ? id : null;
  graph.chosen = view.chosen;
  clearPath();
  table.choose(view.chosen);
  showSidePanel();
  if (view.chosen && NARROW.matches) byId("detail").scrollIntoView({ behavior: "smooth" });
}

function clearPath() {
  graph.highlightedPath = [];
  byId("path").hidden = true;
  graph.draw();
}

async function showPath(from, to) {
  if (!from || from === to) return;
  const { ids, parts } = await describePath(client, world, from, to).catch((error) => ({ parts: [errorText(error)] }));
  graph.highlightedPath = ids ?? [];
  graph.draw();
  const close = h("button", { class: "icon", type: "button", "aria-label": "Close", onclick: clearPath }, "×");
  byId("path").replaceChildren(...parts, close);
  byId("path").hidden = false;
}

async function ping(node) {
  toast(`Pinging ${node.name} …`);
  try {
    const answer = await client.request("POST", "/pings", { node: node.first.address, count: 3 });
    toast(
      answer.received
        ? `${node.name}: ${answer.received} of ${answer.sent} answers, ${answer.mean_ms} ms`
        : `${node.name}: no answer`,
    );
  } catch (error) {
    toast(error.message);
  }
}

function changed(text) {
  toast(text);
  refresh();
}

function toast(text) {
  const element = h("p", {}, text);
  byId("toasts").append(element);
  setTimeout(() => element.remove(), 6000);
}

function invite() {
  invitations.invite(client, world.meshes, currentMesh()?.id, addPhone);
}

function addPhone() {
  addDevice(client, world, currentMesh()?.id, refresh);
}

function listDevices() {
  showDevices(client, world, view.mesh, { add: addPhone, changed, refresh });
}

// The mesh that is shown, or the first one.
function currentMesh() {
  return world.meshes.find((one) => one.id === view.mesh) ?? world.meshes[0];
}

function showMenu() {
  const one = currentMesh();
  const meshItems = [
    ["Add a phone", "Or a Mac or Windows computer, with the WireGuard app.", addPhone],
    ["Devices", "Renew, disable or remove phones.", listDevices],
    ["Admins", "Who can invite and evict.", () => toastOnError(members.admins(client, world, one, changed))],
    ["Rules", "Who may reach whom.", () => showRules(one)],
    ["Exits", "Reach the internet through another member.", () => toastOnError(exits(client, changed))],
    ["Shared networks", "Reach an office through another member.", () => toastOnError(shares(client, changed))],
    ["Names", "For services and office machines.", () => toastOnError(givenNames(client, one, changed))],
    ["Tokens", "Machines can still join with them.", () => toastOnError(invitations.tokens(client, one, changed))],
    ["Leave a mesh", "This node removes its interface.", () => dialogs.leave(client, world.meshes, one.id, changed)],
  ];
  dialogs.menu([
    ...(one ? meshItems : []),
    ["Create a mesh", "This node becomes its first member.", () => dialogs.makeMesh(client, changed)],
    ["Join a mesh", "You need a code or a token from one of its members.", () => dialogs.join(client, changed)],
    [
      "Look up",
      "History, routes, configuration, and problems of this machine.",
      () => lookUp(client, world.meshes, one?.id),
    ],
    [
      "Reload the configuration",
      "smeg-node reads its file again, and keeps all tunnels.",
      () => toastOnError(reload()),
    ],
    ["Sign out", "This page forgets its token.", () => client.signOut().then(signOut)],
  ]);
}

async function reload() {
  dialogs.close();
  const { changed: keys, restart: later } = await client.request("POST", "/reload");
  const text = keys.length ? `Changed: ${keys.join(", ")}` : "Nothing has changed";
  changed(later.length ? `${text}. These need a restart: ${later.join(", ")}` : text);
}

// Keyboard shortcuts and buttons.

function switchTheme() {
  toggleTheme();
  recolour();
}

function recolour() {
  graph.recolour();
  if (view.chosen) showSidePanel();
}

const ZOOM = { in: () => graph.zoom(1.3), out: () => graph.zoom(1 / 1.3), fit: () => graph.fit() };
const SHORTCUTS = {
  "/": () => byId("search").focus(),
  g: () => byId("graph").focus(),
  l: () => byId("table").focus(),
  i: () => byId("invite").click(),
  t: switchTheme,
  v: nextView,
  "?": dialogs.keys,
  p: () => view.chosen && showPath(world.self?.id, view.chosen),
  "+": ZOOM.in,
  "-": ZOOM.out,
  0: ZOOM.fit,
  Escape: () => choose(null),
};
const STEPS = { ArrowLeft: [-1, 0], ArrowRight: [1, 0], ArrowUp: [0, -1], ArrowDown: [0, 1] };

document.addEventListener("keydown", (event) => {
  if (byId("dialog").open || event.ctrlKey || event.metaKey || event.altKey) return;
  if (event.target.matches("input, textarea, select")) {
    if (event.key === "Escape") event.target.blur();
    return;
  }
  if (event.target === byId("graph") && STEPS[event.key]) graph.step(...STEPS[event.key]);
  else if (SHORTCUTS[event.key]) SHORTCUTS[event.key]();
  else return;
  event.preventDefault();
});

byId("search").addEventListener("input", (event) => {
  table.filter = event.target.value;
  table.arrange();
  showMatches();
});
byId("theme").addEventListener("click", switchTheme);
byId("help").addEventListener("click", dialogs.keys);
byId("more").addEventListener("click", showMenu);
byId("invite").addEventListener("click", () => world.meshes.length && invite());
byId("add-phone").addEventListener("click", addPhone);
byId("devices").addEventListener("click", listDevices);
byId("zoom").addEventListener("click", (event) => ZOOM[event.target.dataset.zoom]?.());
document.addEventListener("visibilitychange", () => client && !document.hidden && refresh());
PREFERS_DARK.addEventListener("change", recolour);

function signOut(message) {
  storeToken("");
  client = null;
  clearTimeout(timer);
  dialogs.askToken(begin, message);
}

async function begin(token) {
  const candidate = new Client(token);
  const { events } = await candidate.get("/events?last=200");
  storeToken(token);
  client = candidate;
  dialogs.close();
  world.events = events.reverse();
  showEvents(byId("events"), world.events, (found) => choose(found, false));
  await refresh();
  followEvents();
}

byId("dialog").addEventListener("cancel", (event) => {
  if (!client) event.preventDefault();
});
restoreTheme();
showSidePanel();
signIn(begin, (message) => dialogs.askToken(begin, message));
