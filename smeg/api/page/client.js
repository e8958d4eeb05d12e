// The client of the API: requests, and the stream of events. All addresses are relative, so the web UI also works below a
// path of a reverse proxy.
//
// The API token is kept for this browser tab only. The token that a link was exchanged for is kept until it ends,
// because it works only from this machine's address in the mesh.

import { baseOf, storeBases, wholeAnswer } from "./deltas.js";
import { errorText, sleep } from "./words.js";
import { idempotencyKey, markAnswered } from "./repeats.js";

export class ApiError extends Error {
  constructor(status, problem) {
    super();
    Object.assign(this, { status, hint: "", fields: {} }, problem);
  }
}

const KEY = "smegmesh-token";
const REASON_KEY = "smegmesh-signed-out";
const TOO_MANY_REQUESTS = 429;

export const RETRY_DELAY = 2000; // milliseconds

let isSignedOut = false;

const storedToken = () => sessionStorage.getItem(KEY) ?? localStorage.getItem(KEY);

addEventListener("pagehide", () => !isSignedOut && storedToken() && storeBases());

// A browser does not say why a request has failed.
export const NO_CONNECTION = {
  code: "no-connection",
  message: "this browser cannot reach the web UI",
  hint: "check the tunnel, the access rules, and that smeg-api is running",
};

// HTTP/2 has no status text.
const proxyError = ({ status }) => ({ code: "proxy", message: `a proxy has answered with HTTP status ${status}` });

// A request that was not sent has a false answer.
export function requireDelivered(...answers) {
  const { undelivered, failures = [] } = answers.find((answer) => answer?.undelivered) ?? {};
  if (!undelivered) return;
  const message = [undelivered.message, ...failures.map((one) => `this has failed: ${one.message}`)].join("; ");
  throw new ApiError(200, { ...undelivered, message });
}

const LINK_REFUSED = "This link does not work at this address. Open it exactly as you got it, or get a new one.";

export const SIGNED_OUT = "The token is invalid, or this browser's sign-in has ended.";

// Calls `begin` with the token that the address or the browser has. If there is none, or it is refused, calls `ask` with
// the reason. Any other failure says nothing about the token: `onfailure` gets it, and the request is repeated.
export async function signIn(begin, ask, onfailure) {
  // A browser does not load the page again if only the part after # changes.
  addEventListener("hashchange", () => hasSecret() && location.reload());
  const persist = async (request, isFinal) => {
    for (;;) {
      try {
        return await request();
      } catch (error) {
        if (isFinal(error)) throw error;
        onfailure(error);
      }
      await sleep(RETRY_DELAY);
    }
  };
  let reason = sessionStorage.getItem(REASON_KEY);
  sessionStorage.removeItem(REASON_KEY);

  const secrets = takeSecrets();
  if (secrets.get("token")) sessionStorage.setItem(KEY, secrets.get("token"));
  if (secrets.has("link")) {
    const isRefusal = ({ status }) => status >= 400 && status < 500 && status !== TOO_MANY_REQUESTS;
    await persist(() => redeem(secrets.get("link")), isRefusal).catch((error) => {
      // A smeg-api that gives out no links asks for its token instead.
      reason = error.code === "no-token" ? LINK_REFUSED : errorText(error);
    });
  }

  const token = storedToken();
  if (!token) return ask(reason);
  const isInvalid = ({ status }) => status === 401;
  await persist(() => begin(token), isInvalid).catch(() => {
    storeToken("");
    ask(reason || SIGNED_OUT);
  });
}

// Forgets the token. Only loading the page again removes all that it has shown and kept. Then `signIn` gives the reason.
export function signOut(reason = "") {
  if (isSignedOut) return; // Requests that are under way fail, too.
  isSignedOut = true;
  storeToken("");
  sessionStorage.setItem(REASON_KEY, reason);
  document.body.style.display = "none";
  location.reload();
}

const hasSecret = () => /^#(.*&)?(link|token)=/.test(location.hash);

// A link has its secret or the API token after the #, which browsers never send. It is removed from the address bar.
function takeSecrets() {
  if (!hasSecret()) return new URLSearchParams();
  const fields = new URLSearchParams(location.hash.slice(1));
  history.replaceState(null, "", location.pathname);
  return fields;
}

async function redeem(secret) {
  const { token } = await new Client("").request("POST", "/sign-in", { secret });
  sessionStorage.removeItem(KEY);
  localStorage.setItem(KEY, token);
}

// Keeps a token that has worked. With "", forgets the token that this tab uses.
export function storeToken(token) {
  if (!token) (sessionStorage.getItem(KEY) ? sessionStorage : localStorage).removeItem(KEY);
  else if (token !== localStorage.getItem(KEY)) sessionStorage.setItem(KEY, token);
}

export class Client {
  constructor(token) {
    // A browser refuses to send other characters, as if it had no connection. No valid token has them.
    this.headers = token ? { Authorization: `Bearer ${token.replace(/[^ -~]/g, "?")}` } : {};
    // smeg-api does not let a sign-in create or join meshes, or change alerts.
    this.hasApiToken = token !== localStorage.getItem(KEY);
  }

  // Ends this browser's sign-in by a link, also while the tab uses the API token. Resolves to a message if that fails.
  async signOut() {
    const linked = localStorage.getItem(KEY);
    localStorage.removeItem(KEY);
    try {
      if (linked) await new Client(linked).request("DELETE", "/sign-in");
    } catch (error) {
      if (error.status === 401) return; // It has ended already.
      return `This browser has forgotten its token, but the token may still be valid: ${error.message}`;
    }
  }

  get(path) {
    return this.request("GET", path);
  }

  // Like `send`, but a change that is not in force is an error, so that no caller reports it as done.
  async request(method, path, content) {
    const answer = await this.send(method, path, content);
    requireDelivered(answer);
    return answer;
  }

  async send(method, path, content) {
    const headers = { ...this.headers };
    if (content !== undefined) headers["Content-Type"] = "application/json";
    const base = baseOf(path);
    if (method === "GET") headers["Delta-Base"] = base.id;
    else headers["Idempotency-Key"] = idempotencyKey(method, path, content);
    let response;
    try {
      response = await fetch(`api/v2${path}`, { method, headers, body: JSON.stringify(content), cache: "no-store" });
    } catch {
      throw new ApiError(0, NO_CONNECTION);
    }
    const isJson = response.headers.get("Content-Type")?.startsWith("application/json");
    const answer = isJson ? await wholeAnswer(path, base, response) : await response.text();
    // Any other error comes from a proxy, which may have forwarded the request.
    if (response.ok || answer.error) markAnswered(headers["Idempotency-Key"]);
    if (!response.ok) throw new ApiError(response.status, answer.error ?? proxyError(response));
    return answer;
  }

  // Yields each event as {kind, id, data}, until the connection ends or `signal` aborts it. Source: WHATWG HTML, 9.2.6.
  async *events(lastEventId, signal) {
    const headers = { ...this.headers };
    if (lastEventId) headers["Last-Event-ID"] = lastEventId;
    const response = await fetch("api/v2/events/stream", { headers, signal, cache: "no-store" });
    if (!response.ok) throw new ApiError(response.status, (await response.json()).error);
    const reader = response.body.pipeThrough(new TextDecoderStream()).getReader();
    let text = "";
    for (;;) {
      const { value, done } = await reader.read();
      if (done) return;
      const parts = (text + value).split("\n\n");
      text = parts.pop();
      for (const part of parts) {
        const fields = Object.fromEntries(part.split("\n").map((line) => line.split(/: (.*)/s, 2)));
        if (fields.data) yield { kind: fields.event, id: fields.id, data: JSON.parse(fields.data) };
      }
    }
  }
}
