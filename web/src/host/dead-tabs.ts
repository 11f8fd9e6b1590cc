/* Says goodbye for tabs that couldn't, so that no successor waits for a timeout.
 * A tab's Web Lock reveals that it has ended. Other tabs left while the device
 * was offline, or crashed together with the last host. For those, the host has a
 * last will: it resumes the dead tab's session, only to leave. */
import type { TabLeave } from "../wire/wire.js";
import { closingLockOf } from "../tab/liveness.js";
import type { Host } from "./host.js";
import { BYE_MS, PROBE_MS, CLOSING_WAITS, WILL_MS } from "./limits.js";
import type { HostPort, HostTab, Will } from "./protocol.js";

function willsOf(tab: HostTab): Will[] {
  const { will, open, session, deposit: bye } = tab;
  const lock = tab.lock ?? tab.page?.lock;
  const leads = lock && open && tab.led;
  const own = will ?? (leads && { lock, bye, open: { ...open, session } });
  return own ? [own] : [];
}

export class DeadTabs {
  readonly #host: Host;
  /** The locks of all tabs so far, and the sessions that it has closed. */
  readonly #known = new Set<string | number>();

  constructor(host: Host) {
    this.#host = host;
  }

  /** The tab may end soon, perhaps without another goodbye. */
  deposit(tab: HostTab, bye: TabLeave): void {
    tab.deposit = bye;
    // With the device's last page, this host may end before the goodbye.
    this.#host.connection.send({
      update: { state: bye.state, tab: tab.number },
    });
    setTimeout(() => (tab.deposit = undefined), WILL_MS);
    this.announce(tab);
  }

  /**
   * Tells the pages that this tab's will has changed, or has left with the tab.
   * A page closes with all its roles, so a whole list for each would be quadratic.
   */
  announce(tab: HostTab): void {
    const { tabs, pages } = this.#host;
    const willOf = tab.will?.open.secret ?? tab.secret;
    const wills = tabs.has(tab.number) ? willsOf(tab) : [];
    let all: Will[] | undefined;
    for (const { port, takesChanges } of pages) {
      port.postMessage(
        takesChanges && willOf
          ? { wills, willOf }
          : { wills: (all ??= this.wills() ?? []) },
      );
    }
  }

  /** The host gets a tab's lock when the tab is closed or has crashed. */
  watch(tab: HostTab, lock: string, over: AbortSignal): void {
    tab.lock = lock;
    if (!lock) {
      tab.port.postMessage({ unlock: true });
      return;
    }
    this.#known.add(lock);
    const waiting = new AbortController();
    const { signal } = waiting;
    const unwatch = (tab.unwatch = () => waiting.abort());
    over.addEventListener("abort", unwatch);
    let waits = 0;
    const watched = navigator.locks
      .request(lock, { signal }, async () => {
        // a round trip: the tab's goodbye may arrive after its lock
        await navigator.locks.query();
        const crashed = !waits; // a closing tab steals its closing lock
        while (tab.deposit ?? waits--) {
          await this.#awaitGoodbyes(tab);
          if (tab.deposit) {
            break;
          }
        }
        if (tab.lock == lock) {
          // Contenders of 0.5.0 have locks of their own. Their goodbyes may still
          // arrive, and the last page ends the host.
          const contenders = Object.values(tab.contenders);
          await Promise.all(contenders.map((one) => one.lock && one.watched));
          this.#host.leave(tab, tab.deposit ?? { crashed });
        }
      })
      .catch(() => undefined)
      .finally(() => over.removeEventListener("abort", unwatch));
    tab.watched = watched;
    navigator.locks
      .request(closingLockOf(lock), () => watched)
      .catch(() => (waits = CLOSING_WAITS));
  }

  /** Waits for a moment, and for as long as goodbyes of the page's contenders arrive. */
  async #awaitGoodbyes({ contenders }: HostTab): Promise<void> {
    let before;
    do {
      before = Object.keys(contenders).length;
      await new Promise((done) => setTimeout(done, BYE_MS));
    } while (Object.keys(contenders).length < before);
  }

  /** The next host needs these to say goodbye for this one's tabs. */
  wills(): Will[] | undefined {
    const wills = [...this.#host.tabs.values()].flatMap(willsOf);
    return wills.length ? wills : undefined;
  }

  execute(will: Will): void {
    const { lock } = will;
    if (!lock) {
      this.closeSession(will);
    } else if (!this.#known.has(lock)) {
      // The browser needs a moment to release a crashed page's locks.
      const signal = AbortSignal.timeout(PROBE_MS);
      void navigator.locks
        .request(
          lock,
          { signal },
          () => this.#known.has(lock) || this.closeSession(will),
        )
        .catch(() => undefined);
    }
  }

  /** Returns the tab that stands for the dead one. */
  closeSession({ open, bye, user }: Will): HostTab | undefined {
    const own = this.#host.connection.status.user;
    if (this.#known.has(open.session!) || (user && own && user != own)) {
      return;
    }
    this.#known.add(open.session!);
    // No clock tells how long a stored goodbye has waited. If its session has
    // ended, the dead tab gets another one, and leaves that.
    const end = performance.now() + WILL_MS;
    const port: HostPort = {
      onmessage: null,
      postMessage: ({ rollCall, frame }) => {
        if (frame?.state) {
          // A new session must not pass on the state of one that has ended.
          const said = (frame.state.resumed && bye) || { crashed: !bye };
          port.onmessage!({ data: { bye: said } });
        } else if (rollCall && end < performance.now()) {
          this.#host.tabs.delete(dead.number);
        } else if (rollCall) {
          dead.open = again;
        }
      },
    };
    const dead = this.#host.add(port, { will: { open, bye, user } });
    // Its last open may be older than its work. As idle, it would lose its
    // batons before it has passed on their state.
    const busy = { idle: false, idle_device: false, idle_group: false };
    const again = (dead.open = { ...open, ...busy, tab: dead.number });
    this.#host.sendOpen(again);
    return dead;
  }
}
