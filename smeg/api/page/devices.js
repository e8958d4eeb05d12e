// Adds, renews, moves or disables a phone or a computer with the WireGuard app, and shows its files.

import { accessFields, expiryWords, tagsInput } from "./access.js";
import { askAtEscape, caution, choice, close, field, meshField, open, secret } from "./dialog.js";
import { readable } from "./names.js";
import { commands, errorText, h, splitWords } from "./words.js";

const DEFAULT_MTU = 1280;
const ENDPOINT_NOTE = "The public host name or address of the device's peer, optionally with a port.";
const FOR_PERSON = "The person gets a WireGuard file for a phone or any computer, and needs only WireGuard.";

// `person` is a row of the tab "People", or null if the form asks for the owner. `access` may come from an invitation.
// With `guest`, the fields of guests.js, the form adds a new person to the mesh `first`, and offers `invite` instead.
export function addDevice(client, world, first, changed, person = null, access = null, guest = null, invite = null) {
  access ??= accessFields(client, first, person);
  const form = fileForm(client, world, first, null, access.tags);
  const isMeshFixed = person || guest;
  const meshes = world.meshes.length > 1 && !isMeshFixed ? meshField(world.meshes, first) : null;
  meshes?.addEventListener("change", ({ target }) => [form, access].forEach((part) => part.chooseMesh(target.value)));
  const name = h("input", { name: "name", required: true, maxlength: 63, placeholder: "phone" });
  const suggestName = () => {
    const owner = access.ownerName();
    const isLatin = /^(?!xn--)[a-z0-9-]+$/i.test(owner);
    name.value = isLatin ? freeName(world, `${owner.toLowerCase()}-phone`) : ""; // Scripts must not mix.
  };
  suggestName();
  if (guest) {
    access.requireOwner();
    access.ownerInput.addEventListener("input", suggestName);
    name.addEventListener("input", () => access.ownerInput.removeEventListener("input", suggestName));
  }
  const nameField = field("Device name", name);
  const inviteButton = h(
    "button",
    { class: "plain link", type: "button", onclick: () => invite(access) },
    "Invite a Linux machine as a member instead",
  );
  const fields = [
    h("p", {}, guest ? FOR_PERSON : "Add a phone, a Mac or a Windows PC that runs the WireGuard app."),
    meshes,
    ...(guest ? [access.fields, guest.fields, inviteButton, nameField] : [nameField, access.fields]),
    form.fields,
    guest?.progress,
  ];
  const forWhom = person ? ` for ${readable(person.title)}` : "";
  open(guest ? "Add a person" : `Add a phone${forWhom}`, fields, "Add", ({ mesh = first, ...values }) => {
    const body = requestBody({ ...values, ...access.values() });
    if (body.lasts && body.expires) throw new Error("Choose either 'Access lasts' or 'Valid for'.");
    if (!body.exit) delete body.exit; // A guest's reach may imply it.
    const create = async (request) => {
      const made = await client.request("POST", `/meshes/${mesh}/device-files?qr=true`, request);
      showFile(made, `${values.name.trim()} was added`);
      changed();
    };
    return guest ? guest.submit(body, create) : create(body);
  });
}

function freeName(world, wanted) {
  const rows = [...world.nodes.values()].flatMap((node) => [...node.rows.values()]);
  const taken = new Set(rows.map((row) => row.name.toLowerCase()));
  let name = wanted;
  for (let number = 2; taken.has(name); number++) name = `${wanted}-${number}`;
  return name;
}

// `device` is a row of world.js.
export function renewDevice(client, world, device, changed) {
  const fields = [
    h(
      "p",
      {},
      "The device gets a new key, and its current configuration stops working. It keeps its name and its IPv4 address.",
    ),
    fileForm(client, world, device.mesh, device).fields,
  ];
  open(`Renew ${device.name}`, fields, "Renew", async (values) => {
    const keepsKind = Boolean(values.automatic) === device.failover;
    const spare = values.spare || (keepsKind ? "" : device.spare);
    await replaceFile(client, device, requestBody({ ...values, spare }), `${device.name} has a new configuration`);
    changed();
  });
}

export function moveDevice(client, world, device, changed) {
  const peers = world.members.map((node) => node.rows.get(device.mesh)).filter((row) => row?.role === "peer");
  const others = peers.filter((row) => row.node !== device.first_peer_id).map((row) => [row.node, row.name]);
  if (!others.length) return open(`Move ${device.name}`, [h("p", {}, "The mesh has no other peer.")], null);
  const fields = [
    h("p", {}, `The device gets a new configuration, and its old key is banned. ${device.first_peer} need not be online.`),
    field("New peer", choice("new_peer", others)),
    field("Endpoint", h("input", { name: "endpoint", placeholder: "auto", autocapitalize: "none" }), ENDPOINT_NOTE),
  ];
  open(`Move ${device.name}`, fields, "Move", async (values) => {
    await replaceFile(client, device, values, `${device.name} has a configuration for its new peer`);
    changed();
  });
}

async function replaceFile(client, device, body, title) {
  const path = `/meshes/${device.mesh}/devices/${device.label}/files?qr=true`;
  // The answer has the only copy of the key, so it is shown even if it is not delivered.
  showFile(await client.send("POST", path, { ...body, peer: device.first_peer_id, replaces: device.wireguard }), title);
}

export function disableOrEnable(client, device, changed) {
  const [verb, method, effect] = device.disabled
    ? ["Enable", "DELETE", "It connects again with the configuration that it has."]
    : ["Disable", "PUT", "It loses its access until it is enabled, and keeps its name and its addresses."];
  const query = new URLSearchParams({ peer: device.first_peer_id, wireguard: device.wireguard });
  const path = `/meshes/${device.mesh}/devices/${device.label}/disabled?${query}`;
  const progress = h("p", { class: "hint", role: "status", hidden: true }, `Waiting for its peer ${device.first_peer}…`);
  open(`${verb} ${device.name}?`, [h("p", {}, effect), progress], verb, async (values, form) => {
    progress.hidden = false;
    const { warning } = await client.request(method, path).finally(() => (progress.hidden = true));
    if (form.isConnected) close();
    changed([`${device.name} is ${verb.toLowerCase()}d`, warning].filter(Boolean).join("; "));
  });
}

// The fields that adding and renewing share. They begin with the present options of `device`, if there is one.
function fileForm(client, world, firstMesh, device, tags = tagsInput()) {
  const options = device?.options ?? {};
  const input = (name, value, placeholder) =>
    h("input", { name, value, placeholder, autocomplete: "off", autocapitalize: "none" });
  const endpoint = input("endpoint", options.endpoint);
  const warning = h("p", { class: "caution", hidden: true });
  const showWarning = () => (warning.hidden = !warning.textContent || endpoint.value !== "");
  endpoint.addEventListener("input", showWarning);
  const [peer, spare] = [choice("peer", []), choice("spare", [])];
  const failover = h("input", { name: "automatic", type: "checkbox", checked: device?.failover });
  spare.onchange = () => (failover.disabled = spare.value === "none" || !(spare.value || device.spare));
  let latest = null; // the last request for an endpoint
  const showPeer = async (mesh, id) => {
    const request = (latest = client.get(`/meshes/${mesh}/device-endpoint${id ? `?peer=${id}` : ""}`));
    const known = await request.catch((error) => ({ warning: errorText(error) }));
    if (request !== latest) return;
    peer.value = id ?? known.peer ?? world.self?.id;
    for (const option of spare.options) option.hidden = option.value === peer.value;
    endpoint.placeholder = known.endpoint ?? "";
    warning.replaceChildren(...commands(known.warning));
    showWarning();
  };
  const chooseMesh = (mesh) => {
    const rows = world.members.map((node) => node.rows.get(mesh)).filter((row) => row?.role === "peer" || row?.self);
    const named = (list) => list.map((row) => [row.node, row.name]);
    const spares = [
      ...(device ? [["", "unchanged"]] : []),
      ["none", "none"],
      ...named(rows.filter((row) => row.role === "peer")),
    ];
    spare.replaceChildren(...choice("spare", spares).children);
    spare.selectedIndex = 0;
    spare.onchange();
    peer.replaceChildren(...choice("peer", named(rows)).children);
    peer.selectedIndex = -1; // until the daemon has chosen one
    peer.onchange = () => showPeer(mesh, peer.value);
    showPeer(mesh, device?.first_peer_id);
  };
  chooseMesh(firstMesh);
  const exit = h("input", { name: "exit", type: "checkbox", checked: device?.uses_exit });
  const networks = input("networks", options.networks?.join(", "), "auto");
  networks.disabled = exit.checked;
  exit.addEventListener("change", () => (networks.disabled = exit.checked));
  const dns = input("dns", options.dns?.join(", "), "auto");
  const lifetimes = [
    ["", device ? "unchanged" : "no expiry"],
    ["86400", "1 day"],
    ["2592000", "30 days"],
    ["31536000", "1 year"],
  ];
  const fields = [
    device ? null : field("Connects through", peer, "Only an admin can choose another machine."),
    field("Endpoint", endpoint, ENDPOINT_NOTE),
    warning,
    h("label", { class: "check" }, exit, "Route its internet traffic through the mesh"),
    field("Spare peer", spare, "It serves the device while the first peer is down."),
    h("label", { class: "check" }, failover, "Fail over automatically, with one tunnel instead of two"),
    h(
      "details",
      {},
      h("summary", {}, "Subnets, DNS and MTU"),
      field(
        "Subnets",
        networks,
        "The shared subnets to route. With `ranges`, the device reaches its peer's subnets only through their mapped subnets.",
      ),
      field("DNS servers", dns, "Addresses, or `none`. Put `mesh` first to keep the mesh's DNS names."),
      field("MTU", input("mtu", options.mtu, DEFAULT_MTU)),
    ),
    h(
      "details",
      {},
      h("summary", {}, "Tags, public key and final expiry"),
      field("Valid for", choice("expires", lifetimes), "This expiry is final: afterwards the device needs a new file."),
      field(device ? "Additional tags" : "Tags", tags, "Only an admin can assign tags."),
      field(
        "Public key",
        input("public_key"),
        "For a key that was generated on the device. The configuration then has no private key.",
      ),
    ),
  ];
  return { fields, chooseMesh };
}

function requestBody({ automatic, exit, tags, networks, dns, endpoint, mtu, ...optional }) {
  const given = Object.fromEntries(Object.entries(optional).filter(([, value]) => value));
  if (given.spare === "none") given.spare = "";
  if (automatic && given.spare) [given.failover, given.spare] = [given.spare, undefined];
  if (networks !== undefined) given.networks = splitWords(networks);
  return {
    ...given,
    exit: exit === "on",
    tags: splitWords(tags),
    dns: splitWords(dns),
    endpoint,
    mtu: mtu || DEFAULT_MTU,
  };
}

// Shows one file at a time, so that a camera cannot scan the wrong one.
function showFile(made, title, isSpare = false) {
  const text = isSpare ? made.spare_configuration : made.configuration;
  const file = isSpare ? made.spare_file_name : made.file_name;
  const words = made.has_private_key
    ? "Scan this with the WireGuard app, or import the file. Keep it secret: it contains the private key, and is shown only once."
    : "The private key is missing: in the app, paste these lines below the device's PrivateKey.";
  const other = isSpare ? "Show the main tunnel" : "Show the spare tunnel";
  const buttons = [
    h("button", { type: "button", onclick: () => download(file, text) }, `Download ${file}`),
    made.spare_configuration ? h("button", { type: "button", onclick: () => showFile(made, title, !isSpare) }, other) : null,
  ];
  const remarks = [
    made.undelivered ? caution(`The old key may still work: ${errorText(made.undelivered)}`) : null,
    h("p", {}, "Its DNS name is ", h("code", {}, readable(made.dns_name)), "."),
    made.ends ? h("p", {}, `Its access ${expiryWords(made.ends)}.`) : null,
    ...made.remarks.map((remark) =>
      h("p", { class: made.warnings.includes(remark) ? "caution" : "hint" }, commands(remark)),
    ),
  ];
  const heading = isSpare ? readable(`The spare tunnel of ${made.name}, through ${made.spare}`) : title;
  secret(heading, "Configuration", text, isSpare ? made.spare_qr : made.qr, words, remarks, buttons);
  askAtEscape();
}

function download(name, text) {
  const href = URL.createObjectURL(new Blob([text], { type: "application/octet-stream" }));
  h("a", { href, download: name }).click();
  URL.revokeObjectURL(href);
}
