// API requests. All URLs are relative, so the page works behind a proxy under any path.

const sessionKey = "chord-session";

/** An error as the server reported it: code, message and an optional hint. */
export class Failure extends Error {
  constructor(status, { code = "", message = `status ${status}`, hint = "", retryable = false }) {
    super(message);
    Object.assign(this, { status, code, hint, retryable });
  }
}

/** Sends a request and returns the response. Throws a Failure if there is no response or it is an error. */
export async function send(path, options = {}) {
  const headers = new Headers(options.headers);
  const session = sessionStorage.getItem(sessionKey);
  if (session) headers.set("Authorization", `Bearer ${session}`);
  let answer;
  try {
    answer = await fetch(`api/v1/${path}`, { ...options, headers, cache: "no-store" });
  } catch (e) {
    if (e.name === "AbortError") throw e;
    const message = "the server that hosts this dashboard is not responding";
    throw new Failure(0, { code: "UNREACHABLE", message, retryable: true });
  }
  if (answer.ok) return answer;
  const body = await answer.json().catch(() => null);
  throw new Failure(answer.status, body?.error ?? { message: `${answer.status} ${answer.statusText}` });
}

export async function get(path, options) {
  return (await send(path, options)).json();
}

/** Exchanges the token in a link from `chord dashboard` for a session in this tab. */
export async function login(token) {
  sessionStorage.removeItem(sessionKey);
  const answer = await send("login", { method: "POST", headers: { Authorization: `Bearer ${token}` } });
  sessionStorage.setItem(sessionKey, (await answer.json()).session);
}

/**
 * Reads server-sent events until the stream ends or is silent for 25 s; the server sends a comment every 15 s.
 * EventSource cannot be used because it cannot send an Authorization header.
 */
export async function stream(path, after, signal, each) {
  const silence = new AbortController();
  let timer;
  const heard = () => {
    clearTimeout(timer);
    timer = setTimeout(() => silence.abort(), 25000);
  };
  heard();
  try {
    const answer = await send(`${path}?after=${after}`, { signal: AbortSignal.any([signal, silence.signal]) });
    const reader = answer.body.pipeThrough(new TextDecoderStream()).getReader();
    for (let rest = ""; ;) {
      const { done, value } = await reader.read();
      if (done) return;
      heard();
      const blocks = (rest + value).split("\n\n");
      rest = blocks.pop();
      for (const block of blocks) {
        const data = block.split("\n").filter(line => line.startsWith("data:")).map(line => line.slice(5));
        if (data.length) each(JSON.parse(data.join("\n")));
      }
    }
  } finally {
    clearTimeout(timer);
  }
}
