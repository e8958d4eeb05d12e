// The web UI. `begin` checks the token. Then connection.js keeps a World (world.js) up to date, and `show` passes it to
// its parts:
//
//   tabs.js                the tabs and their addresses; panel.js says how a tab with lists and forms is made
//   table.js, columns.js   the tab "Machines"; selection.js acts on several machines
//   graph.js               the tab "Map"; layout.js positions the nodes, and painting.js and labels.js draw them
//   detail.js, actions.js  the side panel for one machine, and its buttons; overview.js is the panel without a machine
//   paths.js               the path between two nodes
//   health.js              the problems of each machine; answers.js asks the members
//   frame.js, attention.js the choice of a mesh, filters and the legend; problems and notes
//
// Forms and dialogs (dialog.js) call the API (client.js).

import { changeAccess } from "./access.js";
import { actions } from "./actions.js";
import { Answers } from "./answers.js";
import { PREFERS_DARK, restoreTheme, toggleTheme } from "./appearance.js";
import { showAttention } from "./attention.js";
import { clickEnded, keepingSelection } from "./clicks.js";
import { Client, NO_CONNECTION, SIGNED_OUT, signIn, signOut, storeToken } from "./client.js";
import { Connection, showNotConnected } from "./connection.js";
import { showDetail } from "./detail.js";
import { addDevice } from "./devices.js";
import { closeIfGone, restoreFocusIn } from "./dialog.js";
import * as dialogs from "./dialogs.js";
import { noteDaemonIsBack } from "./form_errors.js";
import * as frame from "./frame.js";
import { Graph } from "./graph.js";
import { followHealth, showHealth } from "./health.js";
import * as invitations from "./invitations.js";
import { showOverview } from "./overview.js";
import { pathPanel } from "./paths.js";
import { showSelection } from "./selection.js";
import { NARROW, Table } from "./table.js";
import { currentTab, goTo, markTab, TAB_SHORTCUTS } from "./tabs.js";
import { toast } from "./toasts.js";
import { byId, commands, errorText, h } from "./words.js";
import { World } from "./world.js";

const ANSWER_DELAY = 250; // milliseconds from a member's answer to its display

const world = new World();
const keptPanels = new Map(); // by their keys
const view = { mesh: null, chosen: null, path: [] }; // `path` has the ids of its two ends
let client = null;
let panel = null; // the content of the current tab, if that is neither the table nor the map
let connection = null;
let answerTimer = 0;

const graph = new Graph(byId("graph"), {
  onchoose: choose,
  onhover: (id, at) => frame.showTip(world.nodes.get(id), at),
});
const table = new Table(byId("table"), {
  onchoose: choose,
  onselect: () => showSelection(client, table, changed),
  onextend: (node) => changeAccess(client, world, node, changed),
});
const path = pathPanel(world, clearPath);
byId("path").append(...path.parts);

const refresh = () => connection.refresh();

// Showing data.

function showAnswersSoon() {
  answerTimer ||= setTimeout(async () => {
    await clickEnded();
    answerTimer = 0;
    show();
  }, ANSWER_DELAY);
}

const show = () => keepingSelection(showAll);

function showAll() {
  const tab = currentTab();
  markTab(tab);
  if (!client || !world.status) return;
  if (!world.meshes.some((mesh) => mesh.id === view.mesh)) view.mesh = null;
  frame.showMeshes(world, tab.meshes, tab.meshes === "one" ? currentMesh()?.id : view.mesh, selectMesh);
  frame.showAuthority(world, meshesShownIn(tab));
  showAttention(world.status, { showStates, showRules });
  frame.foldBanners();
  byId("invite").disabled = byId("add-phone").disabled = !world.meshes.length;
  followHealth(world);
  showHealth(world, view.mesh);
  table.show(world, view.mesh);
  if (tab.name === "map") showMap();
  refilter();
  if (view.chosen && !world.nodes.has(view.chosen)) choose(world.renewals.get(view.chosen));
  closeIfGone(world);
  showSidePanel();
  followPath();
  showPanel(tab);
  frame.showEmpty(world, tab, {
    invite,
    mayAddMeshes: client?.hasApiToken,
    make: () => dialogs.makeMesh(client, world, changed),
    join: () => dialogs.join(client, world, changed),
  });
}

function showMap() {
  graph.show(world, view.mesh);
  frame.showLegend(graph.nodes, graph.hops);
  const summary = world.meshes.map((mesh) => `${mesh.name}: ${world.onlineIn(mesh)} of ${mesh.members} members online`);
  byId("graph").setAttribute("aria-label", summary.join("; ") || "This machine is not in a mesh");
}

// A panel is made once for a tab and a mesh, so that its forms keep what the user has typed.
function panelOf(tab, mesh, key) {
  if (!keptPanels.has(key) || tab.storesDraft) {
    const context = { client, world, mesh, changed, refresh, choose: showMachine, signOut };
    const failure = h("p", { class: "wrong", role: "alert", hidden: true });
    keptPanels.set(key, { key, failure, ...tab.panel(context) });
  }
  return keptPanels.get(key);
}

async function showPanel(tab) {
  const mesh = currentMesh();
  const scope = tab.meshes === "all" ? "all" : mesh?.id;
  const key = tab.panel && (mesh || tab.worksWithoutMesh) ? `${tab.name} ${scope}` : null;
  if (key !== panel?.key) {
    panel = key && panelOf(tab, mesh, key);
    byId("panel").replaceChildren(...(panel ? [panel.failure, ...panel.parts] : []));
    byId("panel").hidden = !panel;
    byId("panel").scrollTop = 0;
  }
  if (!panel) return;
  const { failure } = panel;
  try {
    await panel.refresh();
    failure.hidden = true;
  } catch (error) {
    failure.replaceChildren(...commands(errorText(error)));
    failure.hidden = error.code === NO_CONNECTION.code; // the header says that
  }
}

// Shows a tab at once. The browser reports a new address only later.
function showTab(name) {
  goTo(name);
  show();
}

function showMachine(id) {
  showTab("machines");
  choose(id);
}

function selectMesh(mesh) {
  view.mesh = mesh;
  show();
}

function showStates(states) {
  table.states = new Set(states);
  byId("search").value = table.filter = "";
  view.mesh = null;
  showTab("machines");
}

function showRules(mesh) {
  view.mesh = mesh.id;
  showTab("rules");
}

function toggleState(state) {
  if (!table.states.delete(state)) table.states.add(state);
  refilter();
}

function refilter() {
  frame.showChips(world, view.mesh, table.states, toggleState);
  table.arrange();
  graph.matching = table.matching;
  graph.draw();
  byId("shown").textContent = table.summary;
  showSelection(client, table, changed);
}

function showSidePanel() {
  const tab = currentTab();
  const isChosen = world.nodes.has(view.chosen);
  const hasOverview = tab.name === "map" && world.meshes.length > 0 && !NARROW.matches;
  document.querySelector("aside").hidden = Boolean(tab.panel) || !(isChosen || hasOverview);
  byId("close-detail").hidden = !isChosen;
  const context = { client, world, changed, refresh, toast, showPath };
  const controls = { actions: (node) => actions(node, context), choosePathFrom };
  if (isChosen) showDetail(byId("detail"), world, view.chosen, controls);
  else if (hasOverview) showOverview(byId("detail"), world, view.mesh, { choose });
}

// Actions of the user.

function choose(id, second = false) {
  if (id && view.path.length === 1) return showPath(view.path[0], id);
  if (second && id && view.chosen && id !== view.chosen) {
    showPath(view.chosen, id);
    return;
  }
  view.chosen = world.nodes.has(id) ? id : null;
  graph.chosen = view.chosen;
  clearPath();
  table.choose(view.chosen);
  showSidePanel();
}

// The next chosen machine is the other end.
function choosePathFrom(id) {
  view.path = [id];
  followPath();
}

function clearPath() {
  view.path = [];
  followPath();
}

function showPath(from, to) {
  if (!from || from === to) return;
  view.path = [from, to];
  followPath();
}

function followPath() {
  const [from, to] = view.path.map((id) => world.nodes.get(id));
  const isOpen = Boolean(from && (to || view.path.length === 1)) && !currentTab().panel;
  byId("path").hidden = !isOpen;
  graph.highlightedPath = isOpen ? path.show(from, to) : [];
  graph.draw();
}

function changed(text) {
  toast(text);
  world.ownChanges++;
  refresh();
}

function invite() {
  const phone = (mesh, access) => addDevice(client, world, mesh, refresh, null, access);
  invitations.invite(client, world.meshes, currentMesh()?.id, phone, null, refresh);
}

function addPhone() {
  addDevice(client, world, currentMesh()?.id, refresh);
}

// The mesh that is shown, or the first one.
function currentMesh() {
  return world.meshes.find((one) => one.id === view.mesh) ?? world.meshes[0];
}

function meshesShownIn(tab) {
  if (tab.meshes === "one") return world.meshes.filter((one) => one === currentMesh());
  return world.meshes.filter((one) => tab.meshes === "all" || !view.mesh || one.id === view.mesh);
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

function focusIn(tab, id) {
  showTab(tab);
  byId(id).focus();
}

const ZOOM = { in: () => graph.zoom(1.3), out: () => graph.zoom(1 / 1.3), fit: () => graph.fit() };
const SHORTCUTS = {
  ...TAB_SHORTCUTS,
  "/": () => focusIn(currentTab().panel ? "machines" : currentTab().name, "search"),
  g: () => focusIn("map", "graph"),
  l: () => focusIn("machines", "table"),
  i: () => byId("authority").hidden && byId("invite").click(),
  t: switchTheme,
  "?": dialogs.keys,
  p: () => view.chosen && showPath(world.self?.id, view.chosen),
  "+": ZOOM.in,
  "-": ZOOM.out,
  0: ZOOM.fit,
  Escape: () => (view.chosen ? choose(null) : table.select(table.lines, false)),
};
const STEPS = { ArrowLeft: [-1, 0], ArrowRight: [1, 0], ArrowUp: [0, -1], ArrowDown: [0, 1] };

document.addEventListener("keydown", (event) => {
  if (byId("dialog").open || event.ctrlKey || event.metaKey || event.altKey) return;
  if (event.target.matches("input:not([type=checkbox]), textarea, select")) {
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
  refilter();
});
byId("theme").addEventListener("click", switchTheme);
byId("help").addEventListener("click", dialogs.keys);
byId("skip").addEventListener("click", () =>
  byId({ machines: "table", map: "graph" }[currentTab().name] ?? "panel").focus(),
);
byId("close-detail").addEventListener("click", () => choose(null));
byId("invite").addEventListener("click", () => invite());
byId("add-phone").addEventListener("click", addPhone);
byId("zoom").addEventListener("click", (event) => ZOOM[event.target.dataset.zoom]?.());
document.addEventListener("visibilitychange", () => client && !document.hidden && refresh());
PREFERS_DARK.addEventListener("change", recolour);
NARROW.addEventListener("change", show);
addEventListener("resize", frame.foldBanners);
byId("more-banners").addEventListener("click", () => {
  byId("banners").classList.toggle("unfolded");
  frame.foldBanners();
});
addEventListener("hashchange", show);

function showEvent(event) {
  graph.pulse(event.node);
}

async function begin(token) {
  const candidate = new Client(token);
  const { events } = await candidate.get("/events?last=200");
  storeToken(token);
  client = candidate;
  world.answers = new Answers(client, showAnswersSoon);
  dialogs.close();
  world.events = events.reverse();
  connection = new Connection(client, world, {
    onupdate() {
      show();
      noteDaemonIsBack();
    },
    onevent: showEvent,
    onrefused: () => signOut(SIGNED_OUT),
  });
  await connection.start();
}

function askToken(reason) {
  frame.hideLive(); // smeg-api has answered, so an earlier failure is over
  dialogs.askToken(begin, reason);
}

// A page cannot prevent a second Escape from closing the sign-in form.
byId("dialog").addEventListener("close", () => client || byId("dialog").showModal());
restoreFocusIn(byId("detail"));
restoreTheme();
show();
signIn(begin, askToken, showNotConnected);
