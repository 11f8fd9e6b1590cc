/* The page's Web Locks.
 *
 * When the site's data is cleared, Chromium gives later pages a new lock manager,
 * and open pages keep the old one. Their locks then no longer exclude each other.
 * An empty frame counts as a later page, so an open page moves to the new manager
 * by using the locks of such a frame. A worker has no frames, and stays behind. */
import { randomName } from "../bytes.js";

/* Storage reports that it was cleared before the old manager is gone. */
const CLEARING_MS = 1000;

let frame: HTMLIFrameElement | undefined;
let checking: Promise<void> | undefined;
let isListening = false;
const movers = new Set<() => void>();

export const pageLocks = (): LockManager =>
  (frame?.contentWindow?.navigator ?? navigator).locks;

/** Set while the page checks its lock manager, and so may be about to move. */
export const pendingCheck = (): Promise<void> | undefined => checking;

/** Calls `moved` whenever pageLocks() has changed. Returns a function that ends that. */
export function onMove(moved: () => void): () => void {
  // This listener stays, because an app may connect again after its logout.
  if (!isListening) {
    isListening = true;
    globalThis.addEventListener?.("storage", ({ key }) => {
      if (key === null) {
        checkLockManager();
        setTimeout(checkLockManager, CLEARING_MS);
      }
    });
  }
  movers.add(moved);
  return () => void movers.delete(moved);
}

/** Moves the page to the browser's current lock manager, if it uses an older one. */
export function checkLockManager(): void {
  checking ??= compareManagers()
    .catch(() => undefined) // there are no frames, or no Web Locks
    .finally(() => (checking = undefined));
}

async function compareManagers(): Promise<void> {
  const probe = `baton-probe/${randomName()}`;
  const own = pageLocks();
  const fresh = document.createElement("iframe");
  fresh.style.display = "none";
  document.documentElement.append(fresh);
  try {
    const { locks } = fresh.contentWindow!.navigator;
    const { held = [] } = await own.request(probe, () => locks.query());
    if (!held.some(({ name }) => name == probe)) {
      const former = frame;
      frame = fresh;
      movers.forEach((moved) => moved());
      former?.remove();
    }
  } finally {
    if (frame != fresh) {
      fresh.remove();
    }
  }
}
