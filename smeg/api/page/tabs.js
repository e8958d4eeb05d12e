// The tabs of the web UI. Each has an address such as #/rules, so that links, bookmarks and the button Back work.

import { showNames } from "./given_names.js";
import { showHistory } from "./history.js";
import { showNetworks } from "./networks.js";
import { showPeople } from "./people.js";
import { showRules } from "./rules.js";
import { showSettings } from "./settings.js";

// `meshes` says what the user can choose: "any" is one mesh or all, "one" is exactly one, and "all" is no choice.
// `panel` makes the content of a tab, as panel.js describes. The table and the map are always in the page.
// A panel is kept while other tabs are shown, unless it `storesDraft` itself.
const TABS = [
  { name: "machines", title: "Machines", meshes: "any" },
  { name: "people", title: "People", meshes: "one", panel: showPeople },
  { name: "map", title: "Map", meshes: "any" },
  { name: "networks", title: "Routes", meshes: "all", panel: showNetworks },
  { name: "names", title: "DNS", meshes: "one", panel: showNames },
  { name: "rules", title: "Rules", meshes: "one", panel: showRules, storesDraft: true },
  { name: "history", title: "History", meshes: "one", panel: showHistory },
  { name: "settings", title: "Settings", meshes: "one", panel: showSettings, worksWithoutMesh: true },
];

// Any other address shows the first tab.
export const currentTab = () => TABS.find((tab) => location.hash === `#/${tab.name}`) ?? TABS[0];

export function goTo(name) {
  location.hash = `#/${name}`;
}

export const TAB_SHORTCUTS = Object.fromEntries(TABS.map((tab, index) => [index + 1, () => goTo(tab.name)]));

export function markTab(tab) {
  document.body.dataset.tab = tab.name;
  document.title = `${tab.title} · smegmesh`;
  for (const link of document.querySelectorAll("#tabs a")) {
    link.ariaCurrent = link.hash === `#/${tab.name}` ? "page" : null;
  }
}
