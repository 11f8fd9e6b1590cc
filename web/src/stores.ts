/* baton.stores and room.stores. They keep no data: each event makes a store read
 * its value again, through the client's public API. */
import { onAbort } from "./messages/calls.js";
import type { Baton, Device, Leader, Status } from "./types.js";

/** A value that changes. Svelte takes it as a readable store. */
export interface Store<T> {
  /**
   * Calls `listener` before it returns, and after each change. Returns a
   * function that ends this.
   */
  subscribe(listener: (value: T) => void): () => void;
}

/** A room has other types of leaders and of those who are present. */
export interface Stores<Holder = Leader, Present = Device> {
  /**
   * The role's leader; `holder` is empty if there's none. Default: the user's
   * or room's own leader. A subscription doesn't make this tab a candidate.
   */
  leader(name?: string): Store<Holder>;
  /** All values of state(name). */
  state<T extends object = Record<string, unknown>>(
    name: string,
  ): Store<Partial<T>>;
  readonly presence: Store<Present[]>;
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
