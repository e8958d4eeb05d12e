// Compares IP addresses and prefixes, given as text.

// The leading bits of a prefix, or all bits of an address, after the number of its family. Null for any other text.
function bitsOf(text) {
  const [address, length] = text.split("/");
  const isIpv4 = /^\d+(\.\d+){3}$/.test(address);
  if (!isIpv4 && !/^[\da-f]*:[\da-f:]+$/i.test(address)) return null;
  const [family, groups, radix, width] = isIpv4 ? [4, address.split("."), 10, 8] : [6, ipv6Groups(address), 16, 16];
  const bits = groups.map((group) => parseInt(group, radix).toString(2).padStart(width, "0")).join("");
  return family + bits.slice(0, length);
}

function ipv6Groups(address) {
  const [head, tail = []] = address.split("::").map((half) => half.split(":").filter(Boolean));
  const zeros = Array.from({ length: 8 - head.length - tail.length }, () => "0");
  return [...head, ...zeros, ...tail];
}

// Whether an address or a prefix lies within `prefix`.
export function contains(prefix, inner) {
  const [outerBits, innerBits] = [bitsOf(prefix), bitsOf(inner)];
  return Boolean(outerBits && innerBits?.startsWith(outerBits));
}
