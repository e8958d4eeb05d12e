// The client of the API: requests, and the stream of events. The token is kept for this browser tab only. All addresses
// are relative, so the page also works below a path of a reverse proxy.

export class ApiError extends Error {
  constructor(status, problem) {
    super(problem.message);
    this.status = status;
    this.code = problem.code;
    this.hint = problem.hint;
  }
}

const KEY = "smegmesh-token";

// A link may contain the token after its #, which browsers never send. It is removed from the address bar.
export function storedToken() {
  const fromLink = new URLSearchParams(location.hash.slice(1)).get("token");
  if (fromLink) {
    sessionStorage.setItem(KEY, fromLink);
    history.replaceState(null, "", location.pathname);
  }
  return sessionStorage.getItem(KEY) ?? "";
}

export function storeToken(token) {
  if (token) sessionStorage.setItem(KEY, token);
  else sessionStorage.removeItem(KEY);
}

export class Client {
  constructor(token) {
    this.headers = { Authorization: `Bearer ${token}` };
  }

  get(path) {
    return this.request("GET", path);
  }

  async request(method, path, content) {
    const headers = { ...this.headers };
    if (content !== undefined) headers["Content-Type"] = "application/json";
    let response;
    try {
      response = await fetch(`api/v2${path}`, { method, headers, body: JSON.stringify(content), cache: "no-store" });
    } catch {
      throw new ApiError(0, { code: "api-away", message: "smeg-api does not answer", hint: "start smeg-api again" });
    }
    const isJson = response.headers.get("Content-Type")?.startsWith("application/json");
    const answer = isJson ? await response.json() : await response.text();
    if (!response.ok)
      throw new ApiError(response.status, answer.error ?? { code: "proxy", message: response.statusText });
    return answer;
  }

  // Yields each event as {kind, id, data}, until the connection ends. Source: WHATWG HTML, 9.2.6.
  async *events(lastEventId) {
    const headers = { ...this.headers };
    if (lastEventId) headers["Last-Event-ID"] = lastEventId;
    const response = await fetch("api/v2/events/stream", { headers, cache: "no-store" });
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
