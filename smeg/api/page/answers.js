// Sends the questions that may take long, because a member has to answer them, and keeps each last answer with its time.
//
// An answer is {value, error, at}: what the API has sent, or its error, and when, in seconds since 1970.

// A browser opens six connections to a host. The event stream and the refresh need the other two.
const MAX_OPEN = 4;
const RETRY_AFTER = 10; // seconds, after a failure of smeg-api or its daemon

export class Answers {
  #client;
  #onanswer;
  #last = new Map(); // by the path of the request
  #pending = new Map(); // by path: {promise, resolve}
  #waiting = new Set(); // the paths that are not sent yet
  #urgent = new Set(); // those of them that the user is looking at
  #open = 0;

  constructor(client, onanswer) {
    this.#client = client;
    this.#onanswer = onanswer;
  }

  last(path) {
    return this.#last.get(path);
  }

  isPending(path) {
    return this.#pending.has(path);
  }

  // The last answer, if any. If it is older than `maxAge` seconds, the question is sent again.
  recent(path, maxAge, options) {
    if (this.isDue(path, maxAge)) this.ask(path, options);
    return this.last(path);
  }

  isDue(path, maxAge) {
    const last = this.last(path);
    const isOutage = last?.error && (!last.error.status || last.error.status >= 500);
    const limit = isOutage ? Math.min(maxAge, RETRY_AFTER) : maxAge;
    return !last || Date.now() / 1000 - last.at > limit;
  }

  // Asks one question in place of many. `parts` has their paths, each with a function that picks its value.
  async askTogether(path, parts) {
    if (this.isPending(path)) return;
    const { value, error, at } = await this.ask(path, { inBackground: true });
    for (const [part, pick] of parts) this.#last.set(part, error ? { error, at } : { value: pick(value), at });
  }

  // Resolves to the next answer, and never rejects.
  ask(path, { inBackground = false } = {}) {
    if (!this.isPending(path)) {
      const question = {};
      question.promise = new Promise((resolve) => (question.resolve = resolve));
      this.#pending.set(path, question);
      this.#waiting.add(path);
    }
    if (!inBackground && this.#waiting.has(path)) this.#urgent.add(path);
    this.#sendNext();
    return this.#pending.get(path).promise;
  }

  forget(path) {
    this.#last.delete(path);
  }

  // Drops the questions that are not sent yet. Their promises stay pending.
  stop() {
    this.#waiting.clear();
    this.#urgent.clear();
  }

  async #sendNext() {
    // One place stays free for the user, because a silent member occupies its place for 20 s.
    const [queue, limit] = this.#urgent.size ? [this.#urgent, MAX_OPEN] : [this.#waiting, MAX_OPEN - 1];
    const [path] = queue;
    if (!path || this.#open >= limit) return;
    this.#waiting.delete(path);
    this.#urgent.delete(path);
    this.#open++;
    const outcome = await this.#client.get(path).then(
      (value) => ({ value }),
      (error) => ({ error }),
    );
    this.#open--;
    const answer = { ...outcome, at: Date.now() / 1000 };
    this.#last.set(path, answer);
    this.#pending.get(path).resolve(answer);
    this.#pending.delete(path);
    this.#sendNext();
    this.#onanswer();
  }
}
