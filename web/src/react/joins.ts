/* The rooms behind useRoom(). Hooks with the same client and name share one, and
 * the last of them leaves it. */
import { identityOf } from "../crypt/identity.js";
import { LINGER_MS } from "./clients.js";
import type { Baton, BatonError, Room, RoomOptions, Status } from "../types.js";

export interface Joined {
  room?: Room;
  status?: Status;
  error?: BatonError;
}

interface Use {
  hooks: number;
  /** The newest, because a hook that mounts after a refusal tries again. */
  joined?: Promise<Room>;
  /** Of the hook that came first. */
  keys?: string;
  /** Resolves when the page has left the room with its former keys. */
  left?: Promise<unknown>;
  timer?: ReturnType<typeof setTimeout>;
}

const uses = new WeakMap<Baton, Map<string, Use>>();
const clients = new WeakMap<Room, Baton>();

/** For each write that waits for a room: the names that hooks gave up since. */
const waits = new Set<Set<string>>();

/** undefined: those of the client. */
export const keysOf = (options: RoomOptions): string | undefined =>
  "encrypt" in options ? identityOf(options) : undefined;

function hold(
  baton: Baton,
  name: string,
  options: RoomOptions,
): [Promise<Room>, () => void] {
  const all = uses.get(baton) ?? new Map<string, Use>();
  const use = all.get(name) ?? { hooks: 0 };
  uses.set(baton, all.set(name, use));
  clearTimeout(use.timer);
  const { joined: earlier } = use;
  if (!use.hooks++ && use.keys != keysOf(options)) {
    use.keys = keysOf(options);
    use.left = earlier?.then((room) => room.leave()).catch(() => undefined);
  }
  const join = () => baton.join(name, options);
  const joined = use.left ? use.left.then(join) : join();
  // A hook with other keys is refused, while the earlier ones stay in the room.
  use.joined = joined.catch(() => earlier ?? joined);
  use.joined.catch(() => undefined);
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
  return [joined, release];
}

/** Calls `show` with each news of the room. Returns a function that ends this. */
export function shareRoom(
  baton: Baton | undefined,
  name: string,
  options: RoomOptions,
  show: (joined: Joined) => void,
): () => void {
  let mounted = true;
  let off: (() => void) | undefined;
  const [joined, release] = baton ? hold(baton, name, options) : [];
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
