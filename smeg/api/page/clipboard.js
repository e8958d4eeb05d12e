// Copies text to the clipboard, also where the web UI is served by plain HTTP.

import { toast } from "./toasts.js";
import { h } from "./words.js";

// A text, and a button that copies it.
export function copyable(text) {
  const onclick = async (event) => {
    event.stopPropagation(); // the click does not choose the row of a table
    toast((await copyText(text)) ? `Copied ${text}` : "The browser did not allow copying");
  };
  const attributes = { class: "copy", type: "button", title: "Copy", "aria-label": `Copy ${text}`, onclick };
  return [h("span", { title: text }, text), h("button", attributes)];
}

// Resolves to whether the text was copied. Call this during a click.
export async function copyText(text) {
  // Browsers have `navigator.clipboard` only with HTTPS and on localhost.
  if (!navigator.clipboard) return copyBySelecting(text);
  return navigator.clipboard.writeText(text).then(
    () => true,
    () => copyBySelecting(text),
  );
}

function copyBySelecting(text) {
  const focused = document.activeElement;
  const field = Object.assign(document.createElement("textarea"), { value: text, readOnly: true });
  Object.assign(field.style, { position: "fixed", top: 0, opacity: 0 });
  // While a dialog is open, nothing outside it can be selected.
  (document.querySelector("dialog[open]") ?? document.body).append(field);
  field.select();
  field.setSelectionRange(0, text.length); // for iOS, where `select` does nothing
  const isCopied = document.execCommand("copy");
  field.remove();
  focused?.focus();
  return isCopied;
}
