// Keeps a World up to date: fetches the meshes every few seconds and after each event, and says when that fails.
//
// A failure never changes what is known. The header says "live" only while the last refresh and the stream both work.

import { clickEnded } from "./clicks.js";
import { ApiError, NO_CONNECTION, RETRY_DELAY } from "./client.js";
import { showLive, showNotLive } from "./frame.js";
import { errorText, sleep } from "./words.js";

const REFRESH_INTERVAL = 5000; // milliseconds between two refreshes
const EVENT_DELAY = 400; // milliseconds from an event to the refresh, because several events often come together
const OVERDUE = 15000; // milliseconds after which a missing answer is a failure, although the request goes on
const NO_MEMBERS = { members: [], statics: [], expired: [] };

const notConnected = (error) => `Not connected: ${errorText(error)}`;

export const showNotConnected = (error) => showNotLive(notConnected(error));

export class Connection {
  #timer = 0;
  #stream = null; // the AbortController of the event stream
  #lastRefresh = 0; // the number of the last refresh; answers to earlier ones are dropped
  #lists = new Map(); // by mesh id, the last list of members that has arrived
  #completeAt = null; // when a refresh has last got everything, in seconds since 1970
  #failures = { refresh: null, stream: null };

  // `listener` has `onupdate()`, `onevent(event)`, and `onrefused()` for a token that is no longer valid.
  constructor(client, world, listener) {
    Object.assign(this, { client, world, listener });
  }

  async start() {
    await this.refresh();
    this.#followEvents();
  }

  async refresh() {
    clearTimeout(this.#timer);
    const current = ++this.#lastRefresh;
    const isLatest = () => current === this.#lastRefresh;
    // Dropped packets cause no error for minutes.
    const overdue = setTimeout(() => isLatest() && this.#lose(NO_CONNECTION), OVERDUE);
    try {
      const answers = await this.#fetch().finally(() => clearTimeout(overdue));
      await clickEnded();
      if (isLatest()) this.#update(...answers);
    } catch (error) {
      if (error.status === 401) return this.listener.onrefused();
      if (isLatest()) this.#lose(error);
    }
    if (isLatest()) this.#refreshIn(this.#interval());
  }

  async #fetch() {
    const [status, { routes }] = await Promise.all([this.client.get("/status"), this.client.get("/routes")]);
    // One mesh may be paused or loading. The others still count, and so does the status, which has the reason.
    const lists = await Promise.allSettled(status.meshes.map(({ id }) => this.client.get(`/meshes/${id}/members`)));
    return [status, routes, lists];
  }

  #update(status, routes, answers) {
    const { meshes } = status;
    const lists = meshes.map(({ id }, index) => answers[index].value ?? this.#lists.get(id) ?? NO_MEMBERS);
    this.#lists = new Map(meshes.map(({ id }, index) => [id, lists[index]]));
    this.world.update(status, meshes, lists, routes, Date.now());
    this.listener.onupdate();

    const failures = answers.flatMap(({ reason }, index) =>
      reason ? `Cannot load the members of ${meshes[index].name}: ${errorText(reason)}` : [],
    );
    if (!failures.length) this.#completeAt = Date.now() / 1000;
    this.#report({ refresh: failures.join(". ") });
  }

  #lose(error) {
    this.#report({ refresh: notConnected(error) });
    // If packets are dropped, the stream does not notice that it has ended.
    this.#stream?.abort();
  }

  #report(change) {
    const { refresh, stream } = Object.assign(this.#failures, change);
    if (refresh) showNotLive(refresh, this.#completeAt);
    else if (stream) showNotLive(stream);
    else showLive();
  }

  #refreshIn(delay) {
    clearTimeout(this.#timer);
    this.#timer = setTimeout(() => this.refresh(), delay);
  }

  #interval() {
    if (document.hidden) return 6 * REFRESH_INTERVAL;
    return this.world.nodes.size > 1000 ? 2 * REFRESH_INTERVAL : REFRESH_INTERVAL;
  }

  async #followEvents() {
    let lastEventId = "";
    for (;;) {
      this.#stream = new AbortController();
      const { signal } = this.#stream;
      try {
        for await (const { kind, id, data } of this.client.events(lastEventId, signal)) {
          lastEventId = id ?? lastEventId;
          this.#receive(kind, data);
        }
      } catch (error) {
        if (error.status === 401) return this.listener.onrefused();
        if (!signal.aborted) this.#report({ stream: notConnected(error instanceof ApiError ? error : NO_CONNECTION) });
      }
      await sleep(RETRY_DELAY);
    }
  }

  // "away" and "there" say that the daemon has stopped, and that it runs.
  #receive(kind, data) {
    const hadFailed = Object.values(this.#failures).some(Boolean);
    this.#report({ stream: kind === "away" ? notConnected(new ApiError(503, data)) : null });
    if (kind !== "there" && kind !== "away") {
      this.world.addEvent(data);
      this.listener.onevent(data);
    }
    if (kind !== "there" || hadFailed) this.#refreshIn(EVENT_DELAY);
  }
}
