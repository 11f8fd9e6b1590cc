/* @baton/client/vue. Each composable ends with its component or effect scope.
 * It imports no network code, so it suits the clients of both entries. */
import {
  shallowRef,
  toRaw,
  toValue,
  unref,
  watch,
  watchPostEffect,
  type MaybeRef,
  type MaybeRefOrGetter,
  type Ref,
} from "vue";

import { contend, wishOf } from "./lead/hook.js";
import { connect } from "./local-client.js";
import type {
  Baton,
  LeadOptions,
  Responder,
  RoleOptions,
  RoleTerm,
  Room,
  Store,
  Term,
} from "./types.js";

/** For the composables that get no client. It lasts as long as the page. */
let localClient: Promise<Baton> | undefined;

/**
 * Elects one of this browser's tabs for the role called `name`, without any
 * server, and calls `run` each time this tab becomes the leader. Returns a ref
 * that is true while the tab leads. The tab is a candidate until the component
 * unmounts. During server-side rendering, the ref stays false.
 */
export function useLeader<State = unknown>(
  name: MaybeRef<string>,
  run?: (term: RoleTerm<State>) => unknown,
  options?: MaybeRef<RoleOptions>,
): Readonly<Ref<boolean>>;
/**
 * Makes this tab a candidate for the role called `name` of a client or a room,
 * and calls `run` each time this tab becomes the leader. Returns a ref that is
 * true while the tab leads. The tab is a candidate until the component
 * unmounts. During server-side rendering, the ref stays false.
 */
export function useLeader<State = unknown>(
  source: MaybeRef<Pick<Baton, "lead"> | Pick<Room, "lead"> | undefined>,
  name: MaybeRef<string>,
  run?: (term: RoleTerm<State>) => unknown,
  options?: MaybeRef<RoleOptions & LeadOptions>,
): Readonly<Ref<boolean>>;
/**
 * Makes this tab a candidate for a room's default leader, and calls `run` each
 * time this tab becomes the leader. Returns a ref that is true while the tab
 * leads. The tab is a candidate until the component unmounts.
 */
export function useLeader<State = unknown>(
  room: MaybeRef<Pick<Room, "lead" | "leave"> | undefined>,
  run?: (term: Term<State> & Responder) => unknown,
  options?: MaybeRef<Pick<LeadOptions, "warm">>,
): Readonly<Ref<boolean>>;
export function useLeader(...given: unknown[]): Readonly<Ref<boolean>> {
  const leads = shallowRef(false);
  // A server skips this kind of effect.
  // eslint-disable-next-line @typescript-eslint/no-misused-promises -- Vue passes a rejection to the app's error handler
  watchPostEffect(async (onCleanup) => {
    const values = given.map(unref);
    const pending =
      typeof values[0] == "string"
        ? (localClient ??= connect())
        : toRaw(values.shift() as Baton | Room | undefined);
    const wish = wishOf(values);
    wish.options = { ...wish.options }; // the effect follows each field
    let wanted = true;
    let end: (() => void) | undefined;
    onCleanup(() => {
      wanted = false;
      end?.();
    });
    // Vue tracks nothing after this, so refs that `run` reads restart no term.
    const source = await pending;
    if (source && wanted) {
      end = contend(source, wish, (term) => (leads.value = !!term));
    }
  });
  return leads;
}

/**
 * Turns one of the stores in `baton.stores` or `room.stores` into a read-only
 * ref. You can also pass a ref or a getter that returns a store.
 */
export function useStore<T>(
  store: MaybeRefOrGetter<Store<T>>,
): Readonly<Ref<T>>;
/**
 * Turns one of the stores in `baton.stores` or `room.stores` into a read-only
 * ref. The result is undefined while the ref or getter that you pass returns no
 * store.
 */
export function useStore<T>(
  store: MaybeRefOrGetter<Store<T> | undefined>,
): Readonly<Ref<T | undefined>>;
export function useStore<T>(store: MaybeRefOrGetter<Store<T> | undefined>) {
  const shown = shallowRef<T>();
  watch(
    () => toValue(store),
    (current, _, onCleanup) => {
      if (current) {
        onCleanup(current.subscribe((value) => (shown.value = value)));
      } else {
        shown.value = undefined;
      }
    },
    { immediate: true },
  );
  return shown;
}
