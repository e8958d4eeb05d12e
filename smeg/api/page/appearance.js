// The light and dark themes of the web UI. The browser keeps the chosen theme.

const THEME_KEY = "smegmesh-theme";
export const PREFERS_DARK = matchMedia("(prefers-color-scheme: dark)");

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
