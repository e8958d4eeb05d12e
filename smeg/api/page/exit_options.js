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

// `present` is the list of exit nodes. `values()` gives the options for `useExit`.
export function exitOptions({ client, changed }, present) {
  const isSet = Boolean(present.uses || present.paused_until);
  const checkBox = (name) => {
    const box = h("input", { type: "checkbox", checked: isSet && present[name] });
    const apply = async () => {
      let isSaved = false;
      await whileSending(box, async () => {
        const answer = await useExit(client, { [name]: box.checked });
        isSaved = true;
        changed([OPTIONS[name].outcome(answer[name]), answer.problem?.message].filter(Boolean).join(", but "));
      });
      if (!isSaved) box.checked = !box.checked;
    };
    if (present.uses) box.addEventListener("change", apply);
    return box;
  };
  const boxes = Object.keys(OPTIONS).map((name) => [name, checkBox(name)]);
  return {
    fields: [
      ...boxes.map(([name, box]) => h("label", { class: "check" }, box, OPTIONS[name].label)),
      present.uses ? null : hint("These options apply when you choose an exit node above."),
    ],
    values: () => Object.fromEntries(boxes.map(([name, box]) => [name, box.checked])),
  };
}
