// The dialog that shows the permissions and the tags of a member, and grants or revokes them.

import { cancellations, checkRemovable } from "./access.js";
import { requireDelivered } from "./client.js";
import { choice, close, field, meshField, open } from "./dialog.js";
import { fieldError } from "./form_errors.js";
import { comparable, readable } from "./names.js";
import { revocationLosses } from "./permissions.js";
import { errorText, h, splitWords } from "./words.js";
import { ordinaryTags } from "./world.js";

const TAG_NOTES = {
  grants: "All of its tags. Access rules can refer to them.",
  revocations: "The tags to remove. It keeps the others.",
};

const tagWords = (name, tags) => `${name} has ${tags.length ? `the tags ${readable(tags.join(", "))}` : "no tags"}`;

function rightWords(name, { role, prefixes, exit }) {
  const routes = prefixes.includes("::/0") ? "any subnet" : prefixes.join(", ") || "no subnets";
  return `${name} may be a ${role}, may share ${routes}, and ${exit ? "may" : "may not"} be an exit node`;
}

const lowered = (tag) => readable(tag.toLowerCase());
const missingIn = (tags, others) => tags.filter((tag) => !others.map(comparable).includes(comparable(tag)));

// A revocation of what the member lacks succeeds, but is probably a typing error. Only the daemon compares subnets.
function checkRevoked(name, before, after, { exit, prefixes }) {
  if (!before) return;
  const hasLostSubnet = before.prefixes.some((prefix) => !after.prefixes.includes(prefix));
  const hasLostExit = before.exit && !after.exit;
  if (hasLostSubnet || hasLostExit) return;
  if (prefixes.length) throw fieldError("prefixes", `${name} has no permission to share ${prefixes.join(", ")}`);
  if (exit) throw new Error(`${name} has no permission to be an exit node.`);
}

export function rights(client, world, node, changed) {
  const meshes = world.meshesOf(node);
  const pick = meshes.length > 1 ? meshField(meshes) : null;
  const chosenMesh = () => pick?.querySelector("select").value ?? meshes[0].id;
  const present = h("p", { class: "hint" });
  const how = choice("how", [
    ["grants", "Grant"],
    ["revocations", "Revoke"],
  ]);
  const tagged = h("input", { name: "tags", placeholder: "server …", autocomplete: "off" });
  const tagField = field("Tags", tagged, TAG_NOTES.grants);
  const role = choice("role", [
    ["", "unchanged"],
    ["peer", "may be a peer"],
    ["client", "can only be a client"],
  ]);
  let shown = []; // the tags that the user has seen: those that another admin gives meanwhile stay
  let filled = "";
  let warnedOf = ""; // the revocation whose losses the user has seen
  // Typed tags stay when the choice of what to do changes.
  const show = (keepsTyped) => {
    const row = node.rows.get(chosenMesh());
    if (!keepsTyped) shown = row.tags ?? [];
    const sentences = [tagWords(node.name, shown), ...(row.rights ? [rightWords("It", row.rights)] : [])];
    present.textContent = `${sentences.join(". ")}.`;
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
    field("Action", how),
    tagField,
    h("label", { class: "check" }, h("input", { name: "exit", type: "checkbox" }), "Permission to be an exit node"),
    field("Subnets that it may share", h("input", { name: "prefixes", placeholder: "192.168.1.0/24 …" })),
    field("Role", role),
  ];
  open(`Tags and permissions of ${node.name}`, fields, "Save", async (values) => {
    const change = (operation, body) =>
      client.send("POST", `/meshes/${chosenMesh()}/${operation}`, { node: node.id, ...body });
    const typed = splitWords(values.tags);
    const [added, removed] = values.how === "grants" ? [missingIn(typed, shown), missingIn(shown, typed)] : [[], typed];
    const others = { exit: values.exit === "on", prefixes: splitWords(values.prefixes) };
    const hasOthers = others.exit || others.prefixes.length || values.role;
    if (!hasOthers && !added.length && !removed.length) throw new Error("You have not changed anything.");
    checkRemovable(node.rows.get(chosenMesh()), removed);
    const revocation = JSON.stringify([chosenMesh(), others]);
    if (values.how === "revocations" && revocation !== warnedOf) {
      const losses = await revocationLosses(client, world, world.nodes.get(node.id).rows.get(chosenMesh()), others);
      warnedOf = revocation;
      if (losses.length) throw Object.assign(new Error(losses.join(" ")), { hint: "Press Save again to revoke it." });
    }
    const before = node.rows.get(chosenMesh());
    // All that was typed goes into one request, so that a mistake in it changes nothing.
    const isGrant = values.how === "grants";
    const whole = { ...others, ...(values.role && { role: values.role }), tags: isGrant ? added : removed };
    const answer = (hasOthers || whole.tags.length) && (await change(values.how, whole));
    const untagged = isGrant && removed.length && (await change("revocations", { tags: removed }));
    requireDelivered(answer, untagged);
    const last = untagged || answer;
    if (!last.changed && !added.length && !hasOthers)
      throw fieldError("tags", `${node.name} has no tag ${removed.join(" or ")}`);
    if (!isGrant && !removed.length) checkRevoked(node.name, before.rights, answer, others);
    let tags = added.length || removed.length ? last.tags : null;
    if (tags && isGrant) tags = [...new Set([...typed, ...tags].map(lowered))];
    const granted = hasOthers && answer;
    close();
    const warnings = (granted?.warnings ?? []).map((warning) => `Warning: ${errorText(warning)}`);
    const outcome = [tags && tagWords(node.name, ordinaryTags(tags)), granted && rightWords(node.name, granted)];
    changed([...outcome.filter(Boolean), ...cancellations(answer, untagged), ...warnings].join(". "));
  });
}
