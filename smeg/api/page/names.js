// Names in any script. The API sends them as IDNA encodes them, such as xn--bro-hoa for büro.

const SCRIPTS = "Latin,Greek,Cyrillic,Arabic,Hebrew,Devanagari,Thai,Han Hiragana Katakana Hangul".split(",");
const lettersOf = (scripts) => scripts.replace(/(\w+) ?/g, "\\p{scx=$1}");
const ONE_SCRIPT = SCRIPTS.map((scripts) => new RegExp(`^[\\p{M}0-9${lettersOf(scripts)}-]+$`, "u"));
const isOneScript = (name) => /[^ -~]/.test(name) && ONE_SCRIPT.some((pattern) => pattern.test(name));

// The form in which all spellings of a name are equal.
export const comparable = (name) => decoded(name.normalize("NFKC").toLowerCase());

// A text with names as people write them. Names that mix scripts stay encoded, because they may imitate others.
export const readable = (text) =>
  text.replace(/\bxn--[a-z0-9-]+/g, (name) => (isOneScript(decoded(name)) ? decoded(name) : name));

// A name that is not encoded, or not correctly, stays as it is. Source: RFC 3492, 6.2.
function decoded(name) {
  const [, basic = "", digits] = name.match(/^xn--(?:([a-z0-9-]*)-)?([a-z0-9]+)$/) ?? [];
  if (!digits) return name;
  const points = [...basic].map((letter) => letter.codePointAt(0));
  let [point, index, bias] = [128, 0, 72];
  for (let at = 0; at < digits.length; index++) {
    const before = index;
    for (let weight = 1, k = 36; ; k += 36) {
      if (at === digits.length) return name;
      const digit = (parseInt(digits[at++], 36) + 26) % 36;
      const threshold = Math.min(26, Math.max(1, k - bias));
      index += digit * weight;
      if (digit < threshold) break;
      weight *= 36 - threshold;
    }
    const length = points.length + 1;
    bias = adapted(Math.floor((index - before) / (before ? 2 : 700)), length);
    point += Math.floor(index / length);
    if (point > 0x10ffff) return name;
    index %= length;
    points.splice(index, 0, point);
  }
  return String.fromCodePoint(...points);
}

function adapted(damped, length) {
  let [delta, k] = [damped + Math.floor(damped / length), 0];
  for (; delta > 455; k += 36) delta = Math.floor(delta / 35);
  return k + Math.floor((36 * delta) / (delta + 38));
}
