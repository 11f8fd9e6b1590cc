/* Reports when a page freezes, closes or returns. Browsers differ in which
 * events they fire, so several events mean "awake", and may repeat it. */
export interface Life {
  /** `frozen`: the page may return. None of its code may run after this. */
  leave(frozen: boolean): void;
  /** The page may end soon, unless the user or a download keeps it. */
  warn(): void;
  /** It returns from the back-forward cache, perhaps without having left. */
  restored(): void;
  wake(): void;
  /** The page became visible or hidden. */
  seen(): void;
}

export const hidden = (): boolean => !!globalThis.document?.hidden;

/** Follows the page until `signal` aborts. */
export function follow(
  life: Life,
  goodbyeOnFreeze: boolean,
  signal: AbortSignal,
): void {
  const on = (
    target: Partial<EventTarget> | undefined,
    names: string,
    act: (event: Event) => void,
  ) =>
    names
      .split(" ")
      .forEach((name) => target?.addEventListener?.(name, act, { signal }));
  const { document } = globalThis as { document?: Document };
  if (goodbyeOnFreeze) {
    on(document, "freeze", () => life.leave(true));
  }
  on(globalThis, "pagehide", (event) =>
    life.leave((event as PageTransitionEvent).persisted),
  );
  on(globalThis, "beforeunload", () => life.warn());
  on(globalThis, "pageshow", (event) => {
    if ((event as PageTransitionEvent).persisted) {
      life.restored();
    }
  });
  on(globalThis, "pageshow online focus", () => life.wake());
  on(document, "resume", () => life.wake());
  on(document, "visibilitychange", () => {
    life.seen();
    if (!hidden()) {
      life.wake();
    }
  });
}
