// Gives a change that the user repeats after a lost answer the same `Idempotency-Key`, so that it happens only once.

let unanswered = null; // the last change as {request, key}, until smeg-api has answered it

// In a new dialog the user sees the present state, so an equal request is a new change.
document.addEventListener("close", () => (unanswered = null), true);

export function idempotencyKey(method, path, content) {
  const request = JSON.stringify([method, path, content]);
  // `crypto.randomUUID` needs HTTPS.
  if (unanswered?.request !== request) unanswered = { request, key: crypto.getRandomValues(new Uint32Array(4)).join("-") };
  return unanswered.key;
}

export function markAnswered(key) {
  if (unanswered?.key === key) unanswered = null;
}
