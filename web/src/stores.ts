/* baton.stores and room.stores. They keep no data: each event makes a store read
 * its value again, through the client's public API. */
import { onAbort } from "./messages/calls.js";
import type { Baton, Device, Leader, Status } from "./types.js";

/**
 * An observable value. Svelte accepts it as a readable store, and useStore()
 * turns it into a Vue ref.
 */
export interface Store<T> {
  /**
   * Calls `listener` immediately with the current value, and again after every
   * change. Returns a function that unsubscribes.
   */
  subscribe(listener: (value: T) => void): () => void;
}

/**
 * The leaders, shared state, presence and status of a client or a room, as
 * observable values for UI frameworks.
 */
export interface Stores<Holder = Leader, Present = Device> {
  /**
   * Returns a store with the current leader of a role. `holder` is empty while
   * the role has no leader. Subscribing doesn't make this tab a candidate.
   *
   * Without a name, the store follows the built-in "user" role, or a room's
   * default leader.
   */
  leader(name?: string): Store<Holder>;
  /** Returns a store with all values of the shared state map called `name`. */
  state<T extends object = Record<string, unknown>>(
    name: string,
  ): Store<Partial<T>>;
  /** A store with the user's devices, or with the room's members. */
  readonly presence: Store<Present[]>;
  /**
   * A store with the connection status. Its `state` becomes "closed" after
   * close().
   */
  readonly status: Store<Status>;
}

/** Turns a client's values into a room's. */
interface Converters<Holder, Present> {
  leader(leader: Leader): Holder;
  presence(devices: Device[]): Present[];
  status(status: Status): Status;
}

const same = (value: unknown) => value as never;
const UNCHANGED = { leader: same, presence: same, status: same };
const VACANT = { holder: "", device: "", tab: "", epoch: 0, isMe: false };

function storeOf<T>(
  read: () => T,
  watch: (changed: () => void) => () => void,
): Store<T> {
  return {
    subscribe(listener) {
      let shown: string;
      const show = () => {
        const value = read();
        const text = JSON.stringify(value);
        if (text != shown) {
          shown = text;
          listener(value);
        }
      };
      show();
      return watch(show);
    },
  };
}

/** The device's role hides the user's of that name, as it does for messages. */
function leaderOf(leaders: Leader[], scope: string): Leader {
  const named = leaders.filter((leader) => leader.scope == scope);
  return (
    named.find(({ per, holder }) => per == "device" && holder) ??
    named.find(({ holder }) => holder) ??
    named[0] ?? { scope, ...VACANT }
  );
}

/** Doesn't use `client` before the first subscription. */
export function storesOf<Holder = Leader, Present = Device>(
  client: Pick<Baton, "on" | "state" | "debug"> & { closed: AbortSignal },
  convert: Converters<Holder, Present> = UNCHANGED,
): Stores<Holder, Present> {
  const now = () => client.debug.snapshot();
  // With a relay, the app's own close() is no `status` event.
  const status = (): Status =>
    client.closed.aborted ? { ...now().status, state: "closed" } : now().status;
  return {
    leader: (name = "user") =>
      storeOf(
        () => convert.leader(leaderOf(now().leaders, name)),
        (changed) => client.on("leader", changed),
      ),
    state: <T extends object>(name: string) =>
      storeOf(
        () => client.state<T>(name).all(),
        (changed) => client.state(name).subscribe(changed),
      ),
    presence: storeOf(
      () => convert.presence(now().devices),
      (changed) => client.on("presence", changed),
    ),
    status: storeOf(
      () => convert.status(status()),
      (changed) => {
        const ends = [
          client.on("status", changed),
          onAbort(client.closed, changed),
        ];
        return () => ends.forEach((end) => end());
      },
    ),
  };
}
