// The kill switch and the local DNS server. While an exit node is in use, their check boxes apply at once.

import { whileSending } from "./dialog.js";
import { hint } from "./panel.js";
import { h } from "./words.js";

const OPTIONS = {
  or_direct: {
    label: "Turn the kill switch off: connect directly while no exit node is reachable",
    outcome: (isTicked) => `The kill switch is ${isTicked ? "off" : "on"}`,
  },
  local_names: {
    label: "Allow queries to the local network's DNS server",
    outcome: (isTicked) => `Queries to the local network's DNS server are ${isTicked ? "" : "no longer "}allowed`,
  },
};

// Replaces only the settings in `changes`. A command may have changed the others since they were drawn.
export async function useExit(client, changes) {
  const { chosen, or_direct, local_names, exceptions } = await client.get("/exits");
  return client.request("PUT", "/exits/used", { node: chosen || null, or_direct, local_names, exceptions, ...changes });
}

// `show` takes the list of exit nodes. `values()` gives the options for `useExit`.
export function exitOptions({ client, changed }) {
  const boxes = Object.keys(OPTIONS).map((name) => h("input", { type: "checkbox", name }));
  const note = hint("These options apply when you choose an exit node above.");
  let isInUse = false;
  const apply = async ({ target: box }) => {
    if (!isInUse) return;
    let isSaved = false;
    await whileSending(box, async () => {
      const answer = await useExit(client, { [box.name]: box.checked });
      isSaved = true;
      changed([OPTIONS[box.name].outcome(answer[box.name]), answer.problem?.message].filter(Boolean).join(", but "));
    });
    if (!isSaved) box.checked = !box.checked;
  };
  for (const box of boxes) box.addEventListener("change", apply);
  const show = (present) => {
    // A tick that waits for the choice of an exit node stays, and so does one that is being sent.
    const isSet = Boolean(present.uses || present.paused_until);
    for (const box of boxes) {
      const saved = isSet && present[box.name];
      const hasChanged = saved !== box.defaultChecked;
      if ((present.uses || hasChanged) && !box.disabled) box.checked = box.defaultChecked = saved;
    }
    isInUse = note.hidden = present.uses;
  };
  return {
    fields: [...boxes.map((box) => h("label", { class: "check" }, box, OPTIONS[box.name].label)), note],
    show,
    values: () => Object.fromEntries(boxes.map((box) => [box.name, box.checked])),
  };
}
