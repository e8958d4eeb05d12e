// Formats numbers for people, and creates elements. Text is always inserted as text, never as markup.

import { readable } from "./names.js";

export function bytes(number) {
  const units = ["B", "KiB", "MiB", "GiB", "TiB"];
  let unit = 0;
  for (; number >= 1024 && unit < units.length - 1; unit++) number /= 1024;
  return `${unit && number < 100 ? number.toFixed(1) : Math.round(number)} ${units[unit]}`;
}

export function age(seconds) {
  if (seconds === null || seconds === undefined) return "never";
  const units = [
    ["d", 86400],
    ["h", 3600],
    ["min", 60],
    ["s", 1],
  ];
  const at = units.findIndex(([, length]) => seconds >= length);
  if (at < 0) return "now";
  const [unit, length] = units[at];
  const rest = at < 2 ? Math.floor((seconds % length) / units[at + 1][1]) : 0;
  return `${Math.floor(seconds / length)} ${unit}${rest ? ` ${rest} ${units[at + 1][0]}` : ""}`;
}

export const ago = (seconds) => (seconds < 1 ? "just now" : `${age(seconds)} ago`);

const PATHS = { tcp: "direct over TCP", none: "no connection" };

// The path to a member, with its round-trip time and packet loss.
export function path(row) {
  if (row.role === "phone") return `via ${row.via[0].name}`;
  if (row.self || !row.path || row.status === "offline") return "";
  const words = [row.path === "relay" ? `relayed via ${row.relay}` : (PATHS[row.path] ?? row.path)];
  if (row.round_trip_ms != null) words.push(`${Number(row.round_trip_ms.toPrecision(3))} ms`);
  if (row.loss >= 0.01) words.push(`${Math.round(100 * row.loss)} % loss`);
  return words.join(", ");
}

// Whether a member or a device is online, and when it was last seen if this node knows that.
export function statusWords({ status, last_seen: lastSeen, isOwn, handshake_age: handshakeAge }) {
  // WireGuard drops a session after three minutes without a handshake. Only a device's own peer sees that.
  if (status === "online" && isOwn && handshakeAge > 180) return `online, silent for ${age(handshakeAge)}`;
  if (status !== "offline" || !lastSeen) return status.replace("-", " ");
  const [number, unit] = age(Math.max(1, Date.now() / 1000 - lastSeen)).split(" ");
  return `offline, last seen ${number} ${unit} ago`;
}

// The word for people, for a state of the API.
export const stateWord = (state) =>
  ({ alive: "online", pruned: "offline", self: "this machine" })[state] ?? state.replace("-", " ");

// The expiry of a device that does not expire is in the year 9999.
export const neverExpires = (device) => new Date(1000 * device.expires).getUTCFullYear() >= 9999;

// An error of the API in one line, with what to do about it.
export const errorText = ({ message, hint }) => (hint ? `${message.replace(/\.$/, "")}; ${hint}` : message);

// Splits typed text at blanks and commas.
export const splitWords = (text) => text.split(/[\s,]+/).filter(Boolean);

export const sleep = (milliseconds) => new Promise((done) => setTimeout(done, milliseconds));

export const count = (number) => number.toLocaleString("en");

export const plural = (number, what) => `${count(number)} ${what}${number === 1 ? "" : "s"}`;

export const clock = (seconds) => new Date(seconds * 1000).toLocaleTimeString("en-GB");

export const dateAndTime = (seconds) =>
  new Date(seconds * 1000).toLocaleString("en-GB", { dateStyle: "medium", timeStyle: "short" });

// The time of day if it is today, and otherwise the date too.
export const moment = (seconds) =>
  new Date(seconds * 1000).toDateString() === new Date().toDateString() ? clock(seconds) : dateAndTime(seconds);

// Not for a sentence of the API, which may begin with a name.
export const capitalized = (text) => text.charAt(0).toUpperCase() + text.slice(1);

// Creates an element: h("button", {class: "main", onclick: f}, "text", element, …)
// Its text shows names as people write them, except in a file.
export function h(tag, properties = {}, ...children) {
  const element = document.createElement(tag);
  for (const [name, value] of Object.entries(properties)) {
    if (value === undefined || value === null || value === false) continue;
    if (name.startsWith("on")) element.addEventListener(name.slice(2), value);
    else if (name === "value" || name === "checked") element[name] = value;
    else element.setAttribute(name, value === true ? "" : value);
  }
  const present = children.flat().filter((child) => child !== undefined && child !== null && child !== false);
  const isVerbatim = tag === "pre" || tag === "textarea";
  element.append(...present.map((child) => (typeof child === "string" && !isVerbatim ? readable(child) : child)));
  return element;
}

// The daemon knows no browser's time zone, so its sentences have times in UTC.
const UTC_TIME = /(\d{4}-\d\d-\d\d) (?:at )?(\d\d:\d\d)(?::\d\d)? UTC/g;
function withLocalTimes(text) {
  return text.replace(UTC_TIME, (whole, day, time) => {
    const seconds = Date.parse(`${day}T${time}Z`) / 1000;
    return Number.isNaN(seconds) ? whole : dateAndTime(seconds);
  });
}

// Formats the commands in a text, which are in backticks, as code, and its times like all others.
export const commands = (text) =>
  text.split("`").map((part, index) => (index % 2 ? h("code", {}, part) : readable(withLocalTimes(part))));

export const byId = (id) => document.getElementById(id);

// Sorts text the same way everywhere. Numbers within names are compared as numbers.
export const collator = new Intl.Collator("en", { numeric: true });
