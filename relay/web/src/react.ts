/* @baton/client/react. On a server, the hooks connect to nothing and return
 * their first values. */
"use client";
import {
  useCallback,
  useEffect,
  useMemo,
  useRef,
  useState,
  useSyncExternalStore,
} from "react";

import { connect } from "./index.js";
import type {
  Baton,
  BatonError,
  Options,
  Scope,
  SharedState,
  StateStatus,
  Status,
  Term,
  WriteOptions,
} from "./types.js";

/* StrictMode, a hot reload and a new route unmount and then mount again. The
 * client stays that long, and with it the tab's session. */
const LINGER_MS = 500;

export interface Connection {
  /** undefined until connect() has resolved. */
  baton?: Baton;
  status?: Status;
  /** Why connect() has failed. */
  error?: BatonError;
}

interface Client {
  connected: Promise<Baton>;
  /** The current options of each mounted hook. */
  users: Set<{ current: Options }>;
  timer?: ReturnType<typeof setTimeout>;
}

interface Known extends Pick<Client, "connected"> {
  key: string;
  connection: Connection;
}

const clients = new Map<string, Client>();

/** Lets an effect use the newest value without starting again. */
function useLatest<T>(value: T): { current: T } {
  const latest = useRef(value);
  useEffect(() => {
    latest.current = value;
  });
  return latest;
}

function start(url: string | string[], first: { current: Options }): Client {
  const users = new Set([first]);
  const token = () => {
    const { token = "" } =
      [...users, first].find(({ current }) => current.token)?.current ?? {};
    return typeof token == "string" ? token : token();
  };
  return { users, connected: connect(url, { ...first.current, token }) };
}

/** Returns the client with that key, and a function that ends its use. */
function share(key: string, options: { current: Options }) {
  const [url] = JSON.parse(key) as [string | string[]];
  const client = clients.get(key) ?? start(url, options);
  const forget = () => clients.get(key) == client && clients.delete(key);
  clients.set(key, client);
  clearTimeout(client.timer);
  client.users.add(options);
  client.connected.catch(forget);
  const leave = () => {
    client.users.delete(options);
    if (!client.users.size) {
      client.timer = setTimeout(() => {
        forget();
        client.connected.then((baton) => baton.close()).catch(() => undefined);
      }, LINGER_MS);
    }
  };
  return [client.connected, leave] as const;
}

/**
 * Connects while the component is mounted; not without a URL. Components with
 * the same URL, `scope`, `device` and `tab` share a client, and a change of
 * these makes a new one. The newest `token` is used; other options count once.
 */
export function useBaton(
  url: string | string[] | null | undefined,
  options: Options = {},
): Connection {
  const { scope, device, tab } = options;
  const key = url ? JSON.stringify([url, scope, device, tab]) : "";
  const [known, setKnown] = useState<Known>();
  // Each client keeps its own options, so that it never gets the next user's
  // token.
  const latest = useMemo(() => ({ current: options }), [key]);
  useEffect(() => {
    latest.current = options;
  });
  useEffect(() => {
    if (!key) {
      return;
    }
    const [connected, leave] = share(key, latest);
    let mounted = true;
    let off: (() => void) | undefined;
    const show = (connection: Connection) =>
      mounted && setKnown({ key, connected, connection });
    connected.then(
      (baton) => {
        if (mounted) {
          off = baton.on("status", (status) => show({ baton, status }));
        }
      },
      (error: BatonError) => show({ error }),
    );
    return () => {
      mounted = false;
      off?.();
      leave();
    };
  }, [key, latest]);
  const current = known?.connection.error
    ? known.key == key
    : known?.connected == clients.get(key)?.connected;
  return (current && known?.connection) || {};
}

/**
 * Makes this tab a candidate while the component is mounted, and returns true
 * while it leads. Each term calls the newest `run`.
 */
export function useLeader(
  baton: Baton | undefined,
  scope: Scope,
  run?: (term: Term) => unknown,
): boolean {
  const latest = useLatest(run);
  const [current, setCurrent] = useState<Term>();
  useEffect(
    () =>
      baton?.lead(scope, (term) => {
        setCurrent(term);
        term.signal.addEventListener("abort", () =>
          setCurrent((known) => (known == term ? undefined : known)),
        );
        return latest.current?.(term);
      }),
    [baton, scope, latest],
  );
  return !!current && !current.signal.aborted;
}

/** A function as `value` is an update(); undefined deletes the key. */
export type SetShared<V> = (
  value: V | undefined | ((old: V) => V | undefined),
  options?: WriteOptions,
) => Promise<void>;

const NO_MAP: StateStatus = { source: "none", pending: 0 };

/**
 * Like useState(), for one key of baton.state(name). `fallback` is the value
 * while the key is absent; it isn't written.
 */
export function useSharedState<V>(
  baton: Baton | undefined,
  name: string,
  key: string,
  fallback: V,
): [V, SetShared<V>, StateStatus];
export function useSharedState<V = unknown>(
  baton: Baton | undefined,
  name: string,
  key: string,
): [V | undefined, SetShared<V | undefined>, StateStatus];
export function useSharedState(
  baton: Baton | undefined,
  name: string,
  key: string,
  fallback?: unknown,
): [unknown, SetShared<unknown>, StateStatus] {
  const state = baton?.state(name);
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
  const early = useRef<((baton: Baton) => void)[]>([]);
  useEffect(() => {
    if (baton) {
      early.current.splice(0).forEach((write) => write(baton));
    }
  }, [baton]);
  const set = useCallback<SetShared<unknown>>(
    async (next, options) => {
      const shared: SharedState = (
        baton ?? (await new Promise<Baton>((go) => early.current.push(go)))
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
    [baton, name, key, latest],
  );
  return [text ? value : fallback, set, state ? status : NO_MAP];
}
