// The remarks on a device's file, for the form that has made it. The API has them only as text, without codes.

import { BY_REACH } from "./error_words.js";

// The label of the field that stands for each option of `device add`.
const LABELS = {
  "--dns": "DNS servers",
  "--endpoint": "Endpoint",
  "--exit": "Route its internet traffic through the mesh",
  "--networks": "Subnets",
  "--spare": "Spare peer",
  "--failover": "Spare peer",
};
// A quoted option with its value, anything else in backticks, or a bare option. Whole commands must stay as they are.
const OPTION = /`(--[a-z-]+) ([^`]+)`|`[^`]*`|(--[a-z-]+)/g;

function asField(whole, quoted, value, bare) {
  const label = LABELS[quoted ?? bare];
  if (!label) return whole;
  return value ? `\`${value}\` in '${label}'` : `the field '${label}'`;
}

export const remarkInPageWords = (text) =>
  text
    .replace(/(to limit a guest, ).*/, `$1${BY_REACH}`)
    .replaceAll("`publicEndpoint`", "smeg-node's public address")
    .replace(OPTION, asField);
