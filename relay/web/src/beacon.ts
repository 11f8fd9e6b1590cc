/* Repeats the goodbye of a device's last page as an HTTP request. A browser may
 * end the connection with that page, but finishes a request with `keepalive`.
 * Loaded when the only page of a host holds a baton. */
import type { Core } from "./part.js";
import type { Kin, Ticket } from "./talk.js";
import { toBytes, type TabOpen } from "./wire.js";

/** To a relay, it's a short connection that resumes the session and leaves. */
function post({ url, token }: Ticket, device: string, { open, bye }: Kin) {
  const { name, session, secret, slot } = open;
  const tabs = [{ tab: 1, name, session, secret, slot } as TabOpen];
  const to = new URL(url.replace("ws", "http"));
  to.search += `${to.search && "&"}leave`;
  // No header needs a preflight, and the answer doesn't matter.
  fetch(to, {
    method: "POST",
    keepalive: true,
    referrer: "",
    body: toBytes({
      hello: { version: 1, token, device, tabs, revision: 0 },
      leave: { ...bye!, tab: 1 },
    }),
  }).catch(() => undefined);
}

export function arm(core: Core, first: Ticket): void {
  let ticket: Ticket | false = first;
  let will: Kin | undefined;
  // An app's own class may take another way than fetch().
  if (core.options.webSocket) {
    return;
  }
  const send = () => {
    // Also if the app or a pool of slots calls close() during that event.
    const { type, persisted } = (globalThis.event ?? {}) as PageTransitionEvent;
    if (will && ticket && type == "pagehide" && !persisted) {
      post(ticket, core.device, will);
      will = undefined;
    }
  };
  core.on("host", ({ alone }) => (ticket = alone ?? ticket));
  core.on("will", (newest) => {
    will = newest;
    send();
  });
  // Firefox may cancel the core's listener, but then it runs the next one. This
  // one has the goodbye from `beforeunload`.
  globalThis.addEventListener?.("pagehide", send, { signal: core.closed });
}
