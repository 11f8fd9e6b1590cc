/* The rooms behind useRoom(). Hooks with the same client and name share one, and
 * the last of them leaves it. */
import { LINGER_MS } from "./clients.js";
import type { Baton, BatonError, Room, Status } from "../types.js";

export interface Joined {
  room?: Room;
  status?: Status;
  error?: BatonError;
}

interface Use {
  hooks: number;
  /** The newest, because a hook that mounts after a refusal tries again. */
  joined?: Promise<Room>;
  timer?: ReturnType<typeof setTimeout>;
}

const uses = new WeakMap<Baton, Map<string, Use>>();
const clients = new WeakMap<Room, Baton>();

/** For each write that waits for a room: the names that hooks gave up since. */
const waits = new Set<Set<string>>();

function hold(baton: Baton, name: string): [Promise<Room>, () => void] {
  const all = uses.get(baton) ?? new Map<string, Use>();
  const use = all.get(name) ?? { hooks: 0 };
  uses.set(baton, all.set(name, use));
  clearTimeout(use.timer);
  use.hooks++;
  use.joined = baton.join(name);
  const leave = () => {
    all.delete(name);
    // A hook that came meanwhile has got the same room.
    use.joined!.then(
      (room) => void (all.has(name) || room.leave()),
      () => undefined,
    );
  };
  const release = () => {
    if (!--use.hooks) {
      use.timer = setTimeout(leave, LINGER_MS);
    }
  };
  return [use.joined, release];
}

/** Calls `show` with each news of the room. Returns a function that ends this. */
export function shareRoom(
  baton: Baton | undefined,
  name: string,
  show: (joined: Joined) => void,
): () => void {
  let mounted = true;
  let off: (() => void) | undefined;
  const [joined, release] = baton ? hold(baton, name) : [];
  waits.forEach((left) => left.delete(name));
  joined?.then(
    (room) => {
      clients.set(room, baton!);
      if (mounted) {
        off = room.on("status", (status) => show({ room, status }));
      }
    },
    (error: BatonError) => mounted && show({ error }),
  );
  return () => {
    mounted = false;
    waits.forEach((left) => left.add(name));
    off?.();
    release?.();
  };
}

/**
 * Extends beginWait() of clients.ts: a write that waits for one room must not
 * go to the hook's next one.
 */
export function beginRoomWait(
  endWait: (baton: Baton) => boolean,
): (source: Baton | Room) => boolean {
  const left = new Set<string>();
  waits.add(left);
  return (source) => {
    waits.delete(left);
    return "leave" in source
      ? endWait(clients.get(source)!) &&
          [...left].every((name) => name == source.name)
      : endWait(source);
  };
}
