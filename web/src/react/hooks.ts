/* The hooks that both entries for React export. Nothing here imports network
 * code: each entry gives useBaton() its own connect(). On a server, the hooks
 * connect to nothing and return their first values. */
import {
  useCallback,
  useEffect,
  useMemo,
  useRef,
  useState,
  useSyncExternalStore,
} from "react";

import { identityOf } from "../crypt/identity.js";
import { contend, justLead, wishOf } from "../lead/hook.js";
import { BatonError, connect as connectLocally } from "../local-client.js";
import { claimsOf } from "../storage/claims.js";
import {
  beginWait,
  NO_RELAY,
  share,
  type Connect,
  type Mount,
} from "./clients.js";
import { beginRoomWait, keysOf, shareRoom, type Joined } from "./joins.js";
import type {
  Baton,
  Device,
  LeadOptions,
  Member,
  Message,
  Options,
  Responder,
  RoleOptions,
  RoleTerm,
  Room,
  RoomOptions,
  RoomMessage,
  Scope,
  SharedState,
  StateStatus,
  Status,
  Term,
  WriteOptions,
} from "../types.js";

/** The result of useBaton(). */
export interface Connection<Data = unknown, Activity = string> {
  /**
   * The client. It is undefined until connect() has resolved, and during
   * server-side rendering.
   */
  baton?: Baton<Data, Activity>;
  /** The client's current connection status. */
  status?: Status;
  /** The error with which connect() rejected, if it failed. */
  error?: BatonError;
}

/** The result of useRoom(). */
export interface RoomConnection<Data = unknown, Activity = string> {
  /**
   * The room. It is undefined until join() has resolved, and during server-side
   * rendering.
   */
  room?: Room<Data, Activity>;
  /** The room's current connection status. */
  status?: Status;
  /** The error with which join() rejected, if it failed. */
  error?: BatonError;
}

const lacksKey = (options: Options): boolean =>
  "encrypt" in options && options.encrypt == undefined;

/** Lets an effect use the newest value without starting again. */
function useLatest<T>(value: T): { current: T } {
  const latest = useRef(value);
  useEffect(() => {
    latest.current = value;
  });
  return latest;
}

/**
 * A relay URL or a list of relay URLs. With null or undefined, useBaton()
 * doesn't connect.
 */
export type Url = string | string[] | null | undefined;

/** @internal useBaton(), with the connect() of its entry. */
export function useConnection(
  connect: Connect,
  given: [(Url | Options)?, Options?],
): Connection {
  // An undefined URL is one that the app doesn't know yet.
  const first = given.length ? given[0] : {};
  return Object.prototype.toString.call(first) == "[object Object]"
    ? useClient(connect, NO_RELAY, first as Options)
    : useClient(connect, first as Url, given[1] ?? {});
}

function useClient(
  connect: Connect,
  url: Url | typeof NO_RELAY,
  options: Options,
): Connection {
  const { scope, device, tab, token } = options;
  const key =
    url && !lacksKey(options)
      ? JSON.stringify([url, scope, device, tab, identityOf(options)])
      : "";
  const claims = typeof token == "string" ? claimsOf(token) : "";
  const [known, setKnown] = useState<[Mount, Connection]>();
  const [turn, setTurn] = useState(0);
  // Each client keeps its own options, so that it never gets the next user's
  // token.
  const mount = useMemo<Mount>(
    () => ({ connect, options }),
    [key, claims, turn],
  );
  useEffect(() => {
    mount.options = options;
    mount.client?.retry?.look();
  });
  useEffect(() => {
    if (!key) {
      return;
    }
    let mounted = true;
    let off: (() => void) | undefined;
    const show = (connection: Connection) =>
      mounted && setKnown([mount, connection]);
    const leave = share(
      key,
      mount,
      ({ connected }) =>
        void connected.then(
          (baton) => {
            if (mounted) {
              off = baton.on("status", (status) => show({ baton, status }));
            }
          },
          (error: BatonError) => show({ error }),
        ),
      () => setTurn((last) => last + 1),
    );
    return () => {
      mounted = false;
      off?.();
      leave();
    };
  }, [key, mount]);
  return known?.[0] == mount ? known[1] : {};
}

/**
 * Joins a room while the component is mounted. Pass the returned `room` to the
 * other hooks in place of the client.
 *
 * The hook doesn't join while `name` is empty, or while you pass
 * `encrypt: undefined`. It joins again when the encryption keys change.
 */
export function useRoom<Data = unknown, Activity = string>(
  baton: Pick<Baton, "join"> | undefined,
  name: string | null | undefined,
  options?: RoomOptions,
): RoomConnection<Data, Activity>;
export function useRoom(
  baton: Baton | undefined,
  name: string | null | undefined,
  options?: RoomOptions,
): RoomConnection;
export function useRoom(
  baton: Pick<Baton, "join"> | undefined,
  name: string | null | undefined,
  options: RoomOptions = {},
): RoomConnection {
  const keys = keysOf(options);
  const [known, setKnown] = useState<[object, Joined]>();
  const wish = useMemo(() => ({ baton, name, options }), [baton, name, keys]);
  useEffect(
    () =>
      name && !lacksKey(wish.options)
        ? shareRoom(baton as Baton | undefined, name, wish.options, (joined) =>
            setKnown([wish, joined]),
          )
        : undefined,
    [baton, name, wish],
  );
  return known?.[0] == wish ? known[1] : {};
}

type Run<State = unknown> = (term: Term<State> & Responder) => unknown;
type RoleRun<State> = (term: RoleTerm<State>) => unknown;

/**
 * Makes this tab a candidate for the built-in role "user" or "device" while the
 * component is mounted, and returns true while the tab leads. Each time the tab
 * becomes the leader, the hook calls `run` from the latest render. Changing the
 * values in `options` ends the current term.
 */
export function useLeader<State = unknown>(
  baton: Pick<Baton, "lead"> | undefined,
  scope: Scope,
  run?: Run<State>,
  options?: LeadOptions,
): boolean;
/**
 * Makes this tab a candidate for the role called `name` while the component is
 * mounted, and returns true while the tab leads. Each time the tab becomes the
 * leader, the hook calls `run` from the latest render. Changing the name or the
 * values in `options` ends the current term.
 */
export function useLeader<State = unknown>(
  source: Pick<Baton, "lead"> | Pick<Room, "lead"> | undefined,
  name: string,
  run?: RoleRun<State>,
  options?: RoleOptions,
): boolean;
/**
 * Elects one of this browser's tabs for the role called `name`, without any
 * server, and returns true while this tab leads. The tab is a candidate while
 * the component is mounted. Each time the tab becomes the leader, the hook
 * calls `run` from the latest render.
 */
export function useLeader<State = unknown>(
  name: string,
  run?: RoleRun<State>,
  options?: RoleOptions,
): boolean;
/**
 * Makes this tab a candidate for a room's default leader while the component is
 * mounted, and returns true while the tab leads. Each time the tab becomes the
 * leader, the hook calls `run` from the latest render.
 */
export function useLeader<State = unknown>(
  room: Pick<Room, "lead" | "leave"> | undefined,
  run?: Run<State>,
  options?: Pick<LeadOptions, "warm">,
): boolean;
export function useLeader(...given: unknown[]): boolean {
  const isLocal = typeof given[0] == "string";
  const { baton } = useClient(
    connectLocally as Connect,
    isLocal ? NO_RELAY : null,
    {},
  );
  const source = isLocal ? baton : (given[0] as Source | undefined);
  const { name, run, options } = wishOf(isLocal ? given : given.slice(1));
  const latest = useLatest(run ?? justLead);
  const [current, setCurrent] = useState<RoleTerm>();
  useEffect(
    () =>
      source &&
      contend(
        source,
        { name, run: (term) => latest.current(term), options },
        setCurrent,
      ),
    [source, name, JSON.stringify(options), latest],
  );
  return !!current && !current.signal.aborted;
}

const NOBODY: never[] = [];

/**
 * Returns the user's devices, and re-renders when they change. The list is
 * empty until the client has received it.
 */
export function usePresence<Data = unknown, Activity = string>(
  baton: Baton<Data, Activity> | undefined,
): Device<Activity>[];
/**
 * Returns the room's members, and re-renders when they change. The list is
 * empty until the room has received it.
 */
export function usePresence<Data = unknown, Activity = string>(
  room: Room<Data, Activity> | undefined,
): Member<Activity>[];
export function usePresence(room: Room | undefined): Member[];
export function usePresence(source: Baton | Room | undefined): unknown[] {
  const [known, setKnown] = useState<[Baton | Room, unknown[]]>();
  useEffect(
    () =>
      source && "leave" in source
        ? source.on("presence", ({ members }) => setKnown([source, members]))
        : source?.on("presence", ({ devices }) => setKnown([source, devices])),
    [source],
  );
  // The last client may have been another user's.
  return known && known[0] == source ? known[1] : NOBODY;
}

/**
 * Calls `listener` for each message that arrives while the component is
 * mounted, and calls `onGap` if the tab may have missed messages. Neither
 * function needs to be memoized.
 */
export function useMessages<Data = unknown, Activity = string>(
  baton: Baton<Data, Activity> | Baton | undefined,
  listener: (message: Message<Data>) => void,
  onGap?: () => void,
): void;
/**
 * Calls `listener` for each message that arrives in the room while the
 * component is mounted, and calls `onGap` if the tab may have missed messages.
 * Neither function needs to be memoized.
 */
export function useMessages<Data = unknown, Activity = string>(
  room: Room<Data, Activity> | Room | undefined,
  listener: (message: RoomMessage<Data>) => void,
  onGap?: () => void,
): void;
export function useMessages(
  source: Baton | Room | undefined,
  listener: (message: RoomMessage) => void,
  onGap?: () => void,
): void {
  const events = source as Room | undefined; // both have these events
  const latest = useLatest({ listener, onGap });
  // A gap waits for its first listener, which may be another component's.
  const hearsGaps = !!onGap;
  useEffect(
    () => events?.on("message", (message) => latest.current.listener(message)),
    [events, latest],
  );
  useEffect(
    () =>
      hearsGaps ? events?.on("gap", () => latest.current.onGap?.()) : undefined,
    [events, hearsGaps, latest],
  );
}

/**
 * The setter that useSharedState() returns. Pass a new value, a function that
 * updates the old value atomically, or undefined to delete the key.
 */
export type SetShared<V> = (
  value: V | undefined | ((old: V) => V | undefined),
  options?: WriteOptions,
) => Promise<void>;

type Source = Baton | Room;

/** Waits in `early` for the hook's client or room, unless that's another one. */
async function nextSource(
  early: ((source: Source) => void)[],
): Promise<Source> {
  const endWait = beginRoomWait(beginWait());
  const source = await new Promise<Source>((go) => early.push(go));
  if (!endWait(source)) {
    const text =
      "the write is dropped: its client has ended before it connected";
    throw new BatonError("NOT_ALLOWED", text);
  }
  return source;
}

const NO_MAP: StateStatus = { source: "none", pending: 0 };

/**
 * Works like useState(), but keeps the value under `key` in the shared state
 * map called `name`, which belongs to a client or a room. Returns the value, a
 * setter and the sync status. While the key doesn't exist, the value is
 * `fallback`, which isn't written to the map.
 */
export function useSharedState<V>(
  source: Pick<Baton, "state"> | undefined,
  name: string,
  key: string,
  fallback: V,
): [V, SetShared<V>, StateStatus];
/**
 * Works like useState(), but keeps the value under `key` in the shared state
 * map called `name`, which belongs to a client or a room. Returns the value, a
 * setter and the sync status. While the key doesn't exist, the value is
 * undefined.
 */
export function useSharedState<V = unknown>(
  source: Pick<Baton, "state"> | undefined,
  name: string,
  key: string,
): [V | undefined, SetShared<V | undefined>, StateStatus];
export function useSharedState(
  source: Pick<Baton, "state"> | undefined,
  name: string,
  key: string,
  fallback?: unknown,
): [unknown, SetShared<unknown>, StateStatus] {
  const state = source?.state(name);
  const changed = useRef(() => {});
  const subscribe = useCallback(
    (listener: () => void) => {
      changed.current = listener;
      return state?.subscribe(key, () => listener()) ?? (() => {});
    },
    [state, key],
  );
  // As text, because React needs the same snapshot until it changes.
  const text = useSyncExternalStore<string | undefined>(
    subscribe,
    () => JSON.stringify(state?.get(key)),
    () => undefined,
  );
  const value = useMemo(() => text && (JSON.parse(text) as unknown), [text]);
  const [status, setStatus] = useState(NO_MAP);
  useEffect(() => state?.on("status", setStatus), [state]);

  const latest = useLatest(fallback);
  const early = useRef<((source: Source) => void)[]>([]);
  useEffect(() => {
    if (source) {
      early.current.splice(0).forEach((write) => write(source as Source));
    }
  }, [source]);
  const set = useCallback<SetShared<unknown>>(
    async (next, options) => {
      const shared: SharedState = (
        source ?? (await nextSource(early.current))
      ).state(name);
      const written =
        typeof next == "function"
          ? shared.update(
              key,
              (old = structuredClone(latest.current)) => next(old),
              options,
            )
          : shared.set(key, next, options);
      // At once, or a controlled input would lose its caret.
      changed.current();
      await written;
    },
    [source, name, key, latest],
  );
  return [text ? value : fallback, set, state ? status : NO_MAP];
}
