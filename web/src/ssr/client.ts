/* The client for server-side rendering. It looks like a page's client that hasn't
 * loaded anything yet, so the server's HTML matches the browser's first rendering.
 * It stores no value and no listener, so visitors can't share anything through it. */
import { warn } from "../arguments.js";
import { failure } from "../errors.js";
import { storesOf } from "../stores.js";
import type { Baton, SharedState, Snapshot } from "../types.js";
import { UNSUPPORTED } from "../wire/wire.js";
import type { Doubt } from "./detect.js";

const ADVICE =
  "during server-side rendering. Call it in the browser, or pass `ssr: false` to connect() for a client that all visitors share";

const listen = () => () => {};
const done = async () => {};

const reject = (call: string) => () =>
  Promise.reject(
    Object.assign(failure(UNSUPPORTED, `${call} doesn't work ${ADVICE}`), {
      maybeDone: false,
    }),
  );

const snapshot = (): Snapshot => ({
  device: "",
  tab: "",
  session: 0,
  status: {
    state: "connecting",
    stale: false,
    relay: "",
    user: "",
    transport: "own",
    reason: "",
    code: 0,
  },
  leaders: [],
  devices: [],
  roles: { device: "observer", user: "observer" },
  right: { device: 0, user: 0 },
  queue: 0,
  messages: { sent: 0, lost: 0, delivered: 0, recovered: 0, gaps: 0, last: "" },
  rtt: { p50: 0, p95: 0, n: 0 },
  pings: 0,
  log: [],
});

/**
 * A page's writes and messages resolve without effect. Pages rarely await them,
 * and an unhandled rejection would end the server. In doubt they reject, because
 * server code must not take them for done.
 */
export function inertClient(doubt?: Doubt): Baton {
  const ignore =
    <T = void>(call: string, result?: T) =>
    (): Promise<T> => {
      if (!doubt) {
        warn(inertClient, `${call} has no effect ${ADVICE}`);
        return Promise.resolve(result as T);
      }
      const subject = `The token function failed (${doubt.tokenError}), so ${call}`;
      warn(inertClient, `${subject} has no effect ${ADVICE}`);
      const rejected = reject(subject)();
      rejected.catch(() => undefined); // only a caller that waits gets it
      return rejected;
    };
  const state: SharedState = {
    ready: done(),
    get: () => undefined,
    all: () => ({}),
    set: ignore("set()"),
    delete: ignore("delete()"),
    update: (_key, change) => {
      const updated = ignore("update()")().then(() => change(undefined));
      if (doubt) {
        updated.catch(() => undefined);
      }
      return updated;
    },
    restore: ignore("restore()"),
    reencrypt: ignore("reencrypt()", { written: [], left: [] }),
    history: async () => [],
    saved: async () => false,
    subscribe: listen,
    on: listen,
  };
  const observer = {
    on: listen,
    state: () => state as never,
    debug: { snapshot, ping: reject("ping()") },
  };
  return {
    ...observer,
    device: "",
    tab: "",
    get stores() {
      // The status store listens to this signal, so each store gets its own.
      return storesOf({ ...observer, closed: new AbortController().signal });
    },
    lead() {
      void ignore("lead()")();
      return () => {};
    },
    update: ignore("update()"),
    send: ignore("send()"),
    claim: ignore("claim()", false),
    request: reject("request()"),
    join: reject("join()"),
    respond: listen,
    resign: done,
    close: done,
    signOut: async () => ({ dropped: false, writes: 0, messages: 0 }),
  };
}
