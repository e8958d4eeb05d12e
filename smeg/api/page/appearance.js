// The views of the page, and its light and dark themes. The browser keeps the chosen theme.

const VIEWS = ["both", "picture", "table"];
const THEME_KEY = "smegmesh-theme";
export const PREFERS_DARK = matchMedia("(prefers-color-scheme: dark)");

export function nextView() {
  const index = VIEWS.indexOf(document.body.dataset.view ?? "both");
  document.body.dataset.view = VIEWS[(index + 1) % VIEWS.length];
}

export function toggleTheme() {
  const { dataset } = document.documentElement;
  const current = dataset.theme ?? (PREFERS_DARK.matches ? "dark" : "light");
  dataset.theme = current === "dark" ? "light" : "dark";
  localStorage.setItem(THEME_KEY, dataset.theme);
}

export function restoreTheme() {
  const stored = localStorage.getItem(THEME_KEY);
  if (stored) document.documentElement.dataset.theme = stored;
}
