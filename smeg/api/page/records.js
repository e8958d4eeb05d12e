// What DNS records and services share: one name belongs to at most one of them.

import { close, open } from "./dialog.js";
import { pathSegment } from "./form_errors.js";
import { readable } from "./names.js";
import { collator, h } from "./words.js";

export const recordPath = (mesh, kind, name) => `/meshes/${mesh}/${kind}/${pathSegment("name", name)}`;

export const warningsOf = ({ warnings }) => warnings.map((warning) => `Warning: ${warning}`);

// The members of a mesh as the options of a list.
export function memberOptions(world, mesh) {
  const members = world.members.filter((node) => node.rows.has(mesh));
  const options = members.map((node) => [node.id, readable(node.name)]);
  return options.sort((one, other) => collator.compare(one[1], other[1]));
}

// Adds a record or a service, and calls `done` with the answer. If that would replace another one, asks first.
export async function putOrAsk(client, path, body, done) {
  const replace = async () => {
    const answer = await client.request("PUT", path, { ...body, replace: true });
    close();
    done(answer);
  };
  try {
    done(await client.request("PUT", path, body));
  } catch (error) {
    if (!error.fields?.replace) throw error;
    open("Replace it?", [h("p", {}, `${error.message}.`)], "Replace", replace, true);
  }
}

export function removeRecord({ client, mesh, changed }, key, name, consequence) {
  const send = async () => {
    const answer = await client.request("DELETE", recordPath(mesh.id, "names", key));
    close();
    changed(answer.changed ? `${name} was removed` : `${name} had already been removed`);
  };
  open(`Remove ${name}?`, [h("p", {}, consequence)], "Remove", send, true);
}
