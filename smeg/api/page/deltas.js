// Keeps the last answer of each path, so that the API only has to send what has changed. See smeg/api/deltas.py.

const KEY = "smegmesh-answers";

// By path: {id, text}. They are text, because callers may change their answers.
const bases = new Map(JSON.parse(sessionStorage.getItem(KEY)));
sessionStorage.removeItem(KEY);

// Hands the answers to the next page in this tab.
export function storeBases() {
  try {
    sessionStorage.setItem(KEY, JSON.stringify([...bases]));
  } catch {
    // Those of a large mesh exceed the quota. They are then fetched whole.
  }
}

export const baseOf = (path) => bases.get(path) ?? { id: "none" };

// The whole answer of a response to a request that named `base`.
export async function wholeAnswer(path, base, response) {
  const sent = await response.json();
  const answer = response.headers.has("Delta-Base") ? applyDelta(JSON.parse(base.text), sent) : sent;
  if (response.headers.has("Answer-Id"))
    bases.set(path, { id: response.headers.get("Answer-Id"), text: JSON.stringify(answer) });
  return answer;
}

export function applyDelta(old, delta) {
  if (Array.isArray(delta)) return delta[0];
  if (delta === null || typeof delta !== "object") return delta;
  for (const [key, part] of Object.entries(delta)) old[key] = applyDelta(old[key], part);
  return old;
}
