// What DNS records and services share: one name belongs to at most one of them.

import { close, open, requestButton } from "./dialog.js";
import { pathSegment } from "./form_errors.js";
import { readable } from "./names.js";
import { capitalized, collator, h } from "./words.js";

export const recordPath = (mesh, kind, name) => `/meshes/${mesh}/${kind}/${pathSegment("name", name)}`;

export const warningsOf = ({ warnings }) => warnings.map((warning) => `Warning: ${warning}`);

const sentences = ({ warnings }) => warnings.map((warning) => `${readable(capitalized(warning))}.`);

// Sentences on the DNS records that lose their target. `query` has a `network` of this machine, or a `node` and the
// `prefixes` that it would lose.
export async function strandedRecords(client, mesh, { prefixes = [], ...others }) {
  const query = new URLSearchParams([...Object.entries(others), ...prefixes.map((prefix) => ["prefixes", prefix])]);
  return sentences(await client.get(`/meshes/${mesh}/stranded-records?${query}`));
}

export const previewName = (client, mesh, name) => client.get(`${recordPath(mesh, "names", name)}/preview`);

// The members of a mesh as the options of a list.
export function memberOptions(world, mesh) {
  const members = world.members.filter((node) => node.rows.has(mesh));
  const options = members.map((node) => [node.id, readable(node.name)]);
  return options.sort((one, other) => collator.compare(one[1], other[1]));
}

// Adds a record or a service, and calls `done` with the answer. If that would replace another one, asks first.
export async function putOrAsk(client, path, body, done) {
  const put = async (options) => {
    const answer = await client.request("PUT", path, { ...body, ...options });
    close();
    done(answer);
  };
  try {
    await put({});
  } catch (error) {
    if (!error.fields?.replace) throw error;
    const reason = h("p", {}, `${error.fields.replace}.`);
    open("Replace it?", [reason], "Replace", () => put({ replace: true }), true);
  }
}

export function removeButton({ client, mesh, changed }, label, key, name, consequence) {
  const send = async () => {
    const answer = await client.request("DELETE", recordPath(mesh.id, "names", key));
    close();
    changed(answer.changed ? `${name} was removed` : `${name} had already been removed`);
  };
  const ask = (preview) =>
    open(`Remove ${name}?`, [h("p", {}, [consequence, ...sentences(preview)].join(" "))], "Remove", send, true);
  return requestButton(label, () => previewName(client, mesh.id, key), ask, "danger");
}
