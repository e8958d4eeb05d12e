// What becomes of an invitation after it was requested: it is used, it dies, or the user cancels it.

import { dialogElement } from "./dialog.js";
import { readable } from "./names.js";
import { toast } from "./toasts.js";
import { errorText, h, sleep } from "./words.js";

const POLL = 1000; // milliseconds
const WAITING = "Waiting for the machine …";

// A line that follows one code for as long as the dialog shows it. `expiry` is in milliseconds since 1970.
export function codeStatus(client, mesh, id, expiry) {
  const line = h("p", { class: "waiting", role: "status" }, WAITING);
  const show = (kind, text) => {
    line.className = kind;
    if (line.textContent !== text) line.textContent = text; // A screen reader would repeat it.
  };
  const follow = async () => {
    await sleep(POLL);
    while (line.isConnected && dialogElement().open) {
      try {
        const { tokens } = await client.get(`/meshes/${mesh}/tokens?all=true`);
        const token = tokens.find((one) => one.id === id);
        if (token?.used_by.length) return show("arrived", `✓ ${readable(token.used_by[0])} has joined`);
        show(...stateWords(token, expiry));
      } catch (error) {
        show("wrong", `It is unknown whether the machine has joined: ${errorText(error)}`);
      }
      await sleep(POLL);
    }
  };
  follow();
  return line;
}

// smeg-api cancels the token of a code that has died.
function stateWords(token, expiry) {
  if (token?.used) return ["waiting", "The code was used. Waiting for the machine to join …"];
  if (Date.now() >= expiry) return ["wrong", "This code has expired. Invite the machine again."];
  if (token?.state === "valid") return ["waiting", WAITING];
  return ["wrong", "This code no longer works: it was mistyped three times, or cancelled. Invite the machine again."];
}

// Sends `request` for a token or a code, and resolves to the answer. If `isCancelled()` by then, it takes the
// invitation back, with the reach that it has added, and resolves to null.
export async function inviteUnlessCancelled(client, mesh, kind, request, isCancelled) {
  const path = `/meshes/${mesh}`;
  const people = async () => (request.reach ? (await client.get(`${path}/owners`)).owners : []);
  const before = await people();
  if (isCancelled()) return null;
  const invitation = await client.request("POST", `${path}/${kind}`, request);
  if (!isCancelled()) return invitation;
  try {
    const person = (await people()).find(({ tokens }) => tokens.some((token) => token.id === invitation.id));
    // Nobody has seen the token, so this need not be delivered.
    await client.send("DELETE", `${path}/tokens/${invitation.id}`);
    const former = before.find(({ id }) => id === person?.id)?.reach ?? [];
    const reach = person?.reach.filter((one) => !former.includes(one)) ?? [];
    if (reach.length) await client.send("POST", `${path}/owners/${person.id}/revocations`, { reach, exact: true });
    toast("The invitation was cancelled");
  } catch (error) {
    toast(`The invitation was not fully cancelled: ${errorText(error)}. See the tabs People and Settings`);
  }
  return null;
}
