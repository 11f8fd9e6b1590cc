/* Says goodbye for tabs that couldn't: they left while the device was offline,
 * or crashed together with the last host. A ghost takes such a tab's place at
 * the host, and resumes its session only to leave. Loaded with the scout. */
import type { Connection } from "./connection.js";
import type { Host } from "./host.js";
import { PROBE_MS, WILL_MS } from "./limits.js";
import type { HostPort, HostTab, Kin } from "./talk.js";

/** `met`: the locks of the host's tabs so far, and the mourned sessions. */
export function mourn(
  { open, lock, bye, until }: Kin,
  host: Host,
  tabs: Map<number, HostTab>,
  met: Set<string | number>,
  connection: Connection,
): void {
  const haunt = (end = Date.now() + WILL_MS) => {
    if (met.has(open.session) || end < Date.now()) {
      return;
    }
    met.add(open.session);
    const port: HostPort = {
      onmessage: null,
      postMessage: ({ roll, frame }) => {
        if (frame?.state) {
          // A new session must not pass on the state of one that has ended.
          const said = (frame.state.resumed && bye) || { frozen: false };
          port.onmessage!({ data: { bye: said } });
        } else if (roll && end < Date.now()) {
          tabs.delete(ghost.number);
        } else if (roll) {
          ghost.open = again;
        }
      },
    };
    const ghost = host.add(port);
    // Its last open may be older than its work. As idle, it would lose its
    // batons before it has passed on their state.
    const busy = { idle: false, idle_device: false, idle_group: false };
    const again = (ghost.open = { ...open, ...busy, tab: ghost.number });
    ghost.will = { open, bye, until: end };
    connection.send({ open: again });
  };
  if (!lock) {
    haunt(until);
  } else if (!met.has(lock)) {
    // The browser needs a moment to release a crashed page's locks.
    const signal = AbortSignal.timeout(PROBE_MS);
    void navigator.locks
      .request(lock, { signal }, () => met.has(lock) || haunt(until))
      .catch(() => undefined);
  }
}
