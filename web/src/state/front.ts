/* baton.state() returns at once, but its code is a part that loads later. Until
 * then, this front passes calls on in order, and keeps writes readable. Each
 * page downloads it, so it's as small as can be. */
import type { Core } from "../tab/part.js";
import type { Baton } from "../types.js";

type Calls = Record<string, (...given: unknown[]) => unknown>;

export function states(core: Core): Baton["state"] {
  const { fronts } = core;
  return (name, options) => {
    const front = fronts.get(name) ?? {};
    if (!fronts.has(name)) {
      const early = new Map<unknown, unknown>();
      /* The keys of the writes that wait here, for signOut(). */
      const written = (front.written = new Set());
      const loaded = import("./state.js").then(({ open }) =>
        open(core, name, front),
      );
      fronts.set(name, front);
      const ready = loaded.then((real) => {
        written.clear();
        return Object.assign(front, real).ready;
      });
      // Each call reports a failure, too. The next state() loads it again.
      ready.catch(() => loaded.catch(() => fronts.delete(name)));
      front.ready = ready;
      front.get = (key: string) => early.get(key);
      front.all = () => Object.fromEntries(early);
      for (const call of "set delete update history restore reencrypt saved subscribe on".split(
        " ",
      )) {
        front[call] = (...given: unknown[]) => {
          let wanted = true;
          const result = loaded.then(
            (real) => wanted && (real as unknown as Calls)[call](...given),
          );
          if (/set|delete|update/.test(call)) {
            written.add(given[0]);
          }
          if (call == "set") {
            early.set(given[0], given[1]);
          }
          if (call == "delete") {
            early.delete(given[0]);
          }
          return call == "subscribe" || call == "on"
            ? () => {
                wanted = false;
                void result.then((off) => off && (off as () => void)());
              }
            : result;
        };
      }
    }
    front.options = options ?? front.options;
    return front as never;
  };
}
