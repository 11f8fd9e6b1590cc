/* Looks for a relay by HTTP while none is connected. Frequent WebSocket
 * attempts wouldn't do: each needs a token, browsers delay them more after each
 * failure, and one that hangs blocks the next. */
import { SCOUT_MS } from "./limits.js";
import type { WebSocketClass } from "./types.js";

/* A content security policy has refused a request, and would report each. */
let forbidden = false;

/**
 * Calls `found` about once a second, at random times, with the index of an
 * address that answers, or -1. Returns a function that ends this.
 */
export function scout(
  urls: string[],
  socketClass: WebSocketClass & { direct?: boolean },
  found: (at: number) => void,
): () => void {
  const over = new AbortController();
  const { signal } = over;
  const ask = async (url: string, at: number) => {
    const { status } = await fetch(url.replace("ws", "http"), {
      method: "HEAD",
      mode: "no-cors",
      cache: "no-store",
      signal: AbortSignal.timeout(SCOUT_MS * 2),
    });
    // A proxy answers for a relay that is gone.
    return status < 500 ? at : Promise.reject(new Error());
  };
  let timer: ReturnType<typeof setTimeout> | undefined;
  const later = () =>
    (timer = setTimeout(
      async () => {
        later();
        const at = forbidden
          ? 0
          : await Promise.any(urls.map(ask)).catch(() => -1);
        if (!signal.aborted) {
          found(at);
        }
      },
      (SCOUT_MS * (1 + Math.random())) / 2,
    ));
  // An app's own class may take another way than fetch().
  if (socketClass.direct ?? socketClass == (globalThis.WebSocket as unknown)) {
    globalThis.addEventListener?.(
      "securitypolicyviolation",
      (event) => (forbidden ||= /^connect/.test(event.effectiveDirective)),
      { signal },
    );
    later();
  }
  return () => {
    over.abort();
    clearTimeout(timer);
  };
}
