// The dialog that shows the rights and the tags of a member, and gives it more or takes them back.

import { choice, close, field, meshField, open } from "./dialog.js";
import { comparable, readable } from "./names.js";
import { h, splitWords } from "./words.js";

const TAG_NOTES = {
  grants: "All tags that it shall have. Rules name members by these.",
  revocations: "The tags to take away. It keeps the others.",
};

const tagWords = (name, tags) => `${name} has ${tags.length ? `the tags ${readable(tags.join(", "))}` : "no tags"}`;

function rightWords(name, { role, prefixes, exit }) {
  const routes = prefixes.includes("::/0") ? "any route" : prefixes.join(", ") || "no routes";
  return `${name} may be a ${role}, may advertise ${routes}, and ${exit ? "can" : "cannot"} be an exit`;
}

const lowered = (tag) => readable(tag.toLowerCase());
const missingIn = (tags, others) => tags.filter((tag) => !others.map(comparable).includes(comparable(tag)));

export function rights(client, world, node, changed) {
  const meshes = world.meshesOf(node);
  const pick = meshes.length > 1 ? meshField(meshes) : null;
  const chosenMesh = () => pick?.querySelector("select").value ?? meshes[0].id;
  const present = h("p", { class: "hint" });
  const how = choice("how", [
    ["grants", "allow this"],
    ["revocations", "take this back"],
  ]);
  const tagged = h("input", { name: "tags", placeholder: "server …", autocomplete: "off" });
  const tagField = field("Tags", tagged, TAG_NOTES.grants);
  const role = choice("role", [
    ["", "as it is"],
    ["peer", "may be a peer"],
    ["client", "can only be a client"],
  ]);
  let shown = []; // the tags that the user has seen: those that another admin gives meanwhile stay
  let filled = "";
  // Typed tags stay when the choice of what to do changes.
  const show = (keepsTyped) => {
    const row = node.rows.get(chosenMesh());
    if (!keepsTyped) shown = row.tags ?? [];
    const sentences = [tagWords(node.name, shown), ...(row.rights ? [rightWords("It", row.rights)] : [])];
    present.textContent = `Now ${sentences.join(". ")}.`;
    const isTyped = keepsTyped && tagged.value !== filled;
    filled = how.value === "grants" ? readable(shown.join(" ")) : "";
    if (!isTyped) tagged.value = filled;
    tagField.querySelector("small").textContent = TAG_NOTES[how.value];
    role.disabled = how.value !== "grants";
  };
  pick?.addEventListener("change", () => show(false));
  how.addEventListener("change", () => show(true));
  show(false);
  const fields = [
    pick,
    present,
    field("What to do", how),
    tagField,
    h("label", { class: "check" }, h("input", { name: "exit", type: "checkbox" }), "Be an exit to the internet"),
    field("Advertise these routes", h("input", { name: "prefixes", placeholder: "2001:db8:1::/48 …" })),
    field("Role", role),
  ];
  open(`Tags and rights of ${node.name}`, fields, "Change", async (values) => {
    const change = (operation, body) =>
      client.request("POST", `/meshes/${chosenMesh()}/${operation}`, { node: node.id, ...body });
    const typed = splitWords(values.tags);
    const [added, removed] = values.how === "grants" ? [missingIn(typed, shown), missingIn(shown, typed)] : [[], typed];
    const others = { exit: values.exit === "on", prefixes: splitWords(values.prefixes) };
    const hasOthers = others.exit || others.prefixes.length || values.role;
    if (!hasOthers && !added.length && !removed.length) throw new Error("Nothing is changed yet.");
    let tags = null;
    if (added.length) ({ tags } = await change("grants", { tags: added }));
    if (removed.length) ({ tags } = await change("revocations", { tags: removed }));
    if (tags && values.how === "grants") tags = [...new Set([...typed, ...tags].map(lowered))];
    const granted = hasOthers && (await change(values.how, values.role ? { ...others, role: values.role } : others));
    close();
    changed([tags && tagWords(node.name, tags), granted && rightWords(node.name, granted)].filter(Boolean).join(". "));
  });
}
