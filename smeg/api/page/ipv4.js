// The IPv4 setting of a mesh. Members also have IPv4 addresses while something needs them, whatever the setting says.

import { close, open, requestButton } from "./dialog.js";
import { readable } from "./names.js";
import { button, hint } from "./panel.js";
import { h } from "./words.js";

// What needs the addresses, as a clause; or "". `shares` is an answer with the list of shared subnets.
function needOf(shares, id) {
  const mesh = shares.meshes.find((one) => one.id === id);
  const services = shares.service_addresses.filter((one) => one.mesh === mesh.name).map((one) => readable(one.name));
  const needs = [
    services.length && `services use them (${services.join(", ")})`,
    mesh.ipv4_wanted && "a device has one, or a member shares an IPv4 subnet or requests IPv4",
  ];
  return needs.filter(Boolean).join(", and ");
}

export function ipv4Setting(client, shares, id, changed) {
  const mesh = shares.meshes.find((one) => one.id === id);
  if (!mesh) return [];
  const { name, ipv4_for_all: isOn, ipv4_network: network } = mesh;
  const path = `/meshes/${id}/ipv4`;
  const need = needOf(shares, id);
  const turnOff = async () => {
    const after = await client.request("DELETE", path);
    const isUnchanged = !after.changed && after.meshes.find((one) => one.id === id).ipv4_for_all;
    if (isUnchanged) throw new Error("IPv4 stays on. Only an admin can turn it off.");
    close();
    const remaining = needOf(after, id);
    changed(remaining ? `The IPv4 addresses in ${name} stay as long as ${remaining}` : `IPv4 is turned off in ${name}`);
  };
  const warning = need
    ? `The addresses in ${network} stay as long as ${need}. Then all members lose them.`
    : `All members lose their addresses in ${network}, and connections that use them break.`;
  const ask = () => open(`Turn off IPv4 in ${name}?`, [h("p", {}, warning)], "Turn off", turnOff, true);
  const action = isOn
    ? button("Turn off IPv4…", ask, "danger")
    : requestButton(
        need ? "Keep IPv4 on" : "Turn on IPv4",
        () => client.request("PUT", path),
        () => changed(`IPv4 is turned on in ${name}`),
      );
  return [hint(stateWords(mesh, need)), h("p", { class: "beside" }, action)];
}

function stateWords({ name, ipv4_for_all: isOn, ipv4_network: network }, need) {
  if (isOn) return `Every member of ${name} gets an IPv4 address in ${network}, beside its IPv6 address.`;
  if (need) return `The members of ${name} have IPv4 addresses in ${network} as long as ${need}.`;
  return `Members of ${name} get IPv4 addresses only while a service, device, exit node or subnet needs them.`;
}
