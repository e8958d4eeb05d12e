// A browser drops a click if its target is replaced while the button is down. So updates wait for the click to end.
// Selected text is lost in the same way, so updates restore the selection.

let current = Promise.resolve();
let end = () => {};

export const clickEnded = () => current;

function begin({ button, target }) {
  if (button !== 0 || !target.closest(".row, button, a, aside")) return;
  end();
  current = new Promise((resolve) => (end = resolve));
}

addEventListener("pointerdown", begin, true);
// The click event follows `pointerup` in the same task.
for (const type of ["pointerup", "pointercancel"]) addEventListener(type, () => setTimeout(end), true);
addEventListener("blur", () => end());

// Calls `update`. Then the same text is selected as before, if it is still at its place.
export function keepingSelection(update) {
  const selection = getSelection();
  if (selection.isCollapsed) return update();
  const { anchorNode, anchorOffset, focusNode, focusOffset } = selection;
  const places = [anchorNode, focusNode].map(placeOf);
  update();
  if (anchorNode.isConnected && focusNode.isConnected) return;
  const [anchor, focus] = places.map((place) => place.reduce((node, index) => node?.childNodes[index], document));
  const isAlike = (now, old) => now && now.data === old.data && now.childNodes.length === old.childNodes.length;
  if (isAlike(anchor, anchorNode) && isAlike(focus, focusNode))
    selection.setBaseAndExtent(anchor, anchorOffset, focus, focusOffset);
}

// The indexes of the children that lead from the document to the node.
const placeOf = (node) =>
  node.parentNode ? [...placeOf(node.parentNode), [...node.parentNode.childNodes].indexOf(node)] : [];
