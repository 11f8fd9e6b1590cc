/* Signs a user out in all tabs of the device. Each page loads this in the
 * background, because it must hear the other tabs.
 *
 *    signOut() --Call--> the user's other tabs close --Answer--> erase
 *                        they erase, too <--End--------------------'
 *
 * Those tabs may have other hosts, so the call takes a BroadcastChannel. A
 * frozen or cached page misses it, and finds a stamp in storage instead. */
import {
  erase,
  isKindred,
  isSignedIn,
  scrubItems,
  type Whose,
} from "./erase.js";
import type { Core, Unsent } from "../tab/part.js";
import { DEVICE_KEY } from "./storage.js";
import { nextTask } from "../tab/task.js";
import type { SignedOut } from "../types.js";
import { digest, recall, remember } from "./users.js";

/** The name of the channel, and the key of the stamps. */
const OUT = "baton-out";
const STAMPS_MAX = 32;
/* A tab that hangs can't say what it drops. */
const ANSWER_MS = 500;
/* A tab that hangs in signOut() must not keep the others from erasing. */
const COUNT_MS = 10_000;
const REASON = "the user has signed out: call connect() again";

interface Call extends Whose {
  stamp: number;
}
interface Answer {
  answered: number; // a call's stamp
  unsent: Unsent;
}
interface End {
  ended: number; // a call's stamp
}
type Said = Partial<Call & Answer & End>;
type Stamps = Record<string, number>;

function whose(core: Core): Whose {
  const known = recall(core);
  return {
    home: core.home,
    user: core.user || (known?.user ?? ""),
    subject: core.subject || (known?.subject ?? ""),
  };
}

const isSame = (a: Whose, b: Whose): boolean =>
  isKindred(a.home, b.home) &&
  (a.user && b.user ? a.user == b.user : a.subject == b.subject);

const stampsOf = ({ tools }: Core): Stamps => tools.kept<Stamps>(OUT) ?? {};
const stampKey = ({ device }: Core, name: string) => digest(device + name);

function listen(hear: (data: Said) => void) {
  const channel = new BroadcastChannel(OUT);
  channel.onmessage = ({ data }: { data: object }) => hear(data);
  (channel as { unref?(): void }).unref?.(); // Node.js may exit
  return channel;
}

function tell(said: Answer | End): void {
  const channel = new BroadcastChannel(OUT);
  channel.postMessage(said);
  channel.close();
}

/** The tab's parts drop their data, and store nothing any more. */
export function dropData(core: Core, unsent: Unsent): void {
  core.emit("out", () => unsent);
  // A loaded state has reported its writes. Others still wait in its front.
  core.fronts.forEach((front, name) => {
    const keys = [...(front.written as Set<string>)];
    unsent.writes.push(...keys.map((key) => `${name}/${key}`));
  });
}

/** Closes the tab, and returns what it has dropped. */
async function quit(core: Core): Promise<Unsent> {
  const unsent: Unsent = { writes: [], messages: 0 };
  const { lost } = core.counts;
  dropData(core, unsent);
  void core.close();
  core.status = { ...core.status, state: "closed", code: 0, reason: REASON };
  core.emit("status", () => core.debug.snapshot().status);
  await nextTask();
  unsent.messages += core.counts.lost - lost;
  return unsent;
}

/**
 * Another tab has signed out. `counted` resolves when that tab has erased the
 * user's data: it counts what it erases, so it goes first.
 */
async function obey(
  core: Core,
  own: Whose,
  stamp: number,
  counted?: Promise<void>,
): Promise<void> {
  tell({ answered: stamp, unsent: await quit(core) });
  await counted;
  // If this tab was late, it has stored more since the other one erased.
  if (!isSignedIn(core, own)) {
    erase(own).catch((error) => core.failed(error));
  }
}

/** Takes over the channel of a call, which may have the end waiting in it. */
function endOf(channel: BroadcastChannel, stamp: number): Promise<void> {
  return new Promise((resolve) => {
    const end = () => resolve(channel.close());
    const timer = setTimeout(end, COUNT_MS);
    (timer as unknown as { unref?(): void }).unref?.(); // Node.js may exit
    channel.onmessage = ({ data }: { data: Said }) =>
      data.ended == stamp && end();
  });
}

/** A site's service worker can't read localStorage, but is the same device. */
async function shareDevice({ options, device }: Core): Promise<void> {
  if (options.device == undefined && (await navigator.serviceWorker?.ready)) {
    const { open } = await import("./fallback.js");
    (await open(DEVICE_KEY, device)).setItem(DEVICE_KEY, device);
  }
}

/** Records the tab's user, and closes the tab when that user signs out. */
export function attend(core: Core): void {
  let channel: BroadcastChannel | undefined;
  let away: { own: Whose; stamps: Stamps } | undefined;
  let recorded = false;
  const open = () => {
    if (!core.closed.aborted) {
      channel ??= listen((call) => {
        const own = whose(core);
        if (call.stamp && isSame(own, call as Call)) {
          const counted = endOf(channel!, call.stamp);
          channel = undefined;
          void obey(core, own, call.stamp, counted);
        }
      });
    }
  };
  core.on("status", ({ user }) => {
    if (user && !recorded && !core.closed.aborted) {
      recorded = true;
      remember(core, user);
    }
  });
  // An open channel would keep the page out of some back-forward caches.
  const shut = () => (channel = void channel?.close());
  core.closed.addEventListener("abort", shut);
  core.on("leave", () => {
    away = { own: whose(core), stamps: stampsOf(core) };
    shut();
  });
  core.on("host", () => {
    if (away) {
      const { own, stamps } = away;
      const key = stampKey(core, own.user || own.subject);
      const stamp = stampsOf(core)[key];
      away = undefined;
      if (stamp && stamp != stamps[key]) {
        // The tab may have woken while the other one still counts.
        const ends = listen(() => {});
        void obey(core, own, stamp, endOf(ends, stamp));
      }
    }
    open();
  });
  open();
  shareDevice(core).catch(() => undefined);
}

/** Calls the other tabs, and resolves with what they have dropped. */
function callTabs(call: Call, expected: number): Promise<Unsent[]> {
  return new Promise((resolve) => {
    const answers: Unsent[] = [];
    const end = () => {
      clearTimeout(timer);
      channel.close();
      resolve(answers);
    };
    const timer = setTimeout(end, ANSWER_MS);
    const channel = listen(({ answered, unsent }) => {
      if (answered == call.stamp && answers.push(unsent!) >= expected) {
        end();
      }
    });
    channel.postMessage(call);
    if (expected <= 0) {
      end();
    }
  });
}

export async function signOut(core: Core): Promise<SignedOut> {
  const call: Call = { ...whose(core), stamp: 1 + Math.random() };
  const { status, devices } = core.debug.snapshot();
  const { tabs = Infinity } =
    (status.state == "online" &&
      devices.find(({ device }) => device == core.device)) ||
    {};
  const stamps = Object.entries(stampsOf(core)).slice(-STAMPS_MAX);
  for (const name of [call.user, call.subject]) {
    stamps.push([stampKey(core, name), call.stamp]);
  }
  core.tools.keep(OUT, Object.fromEntries(stamps));
  const closing = [quit(core), callTabs(call, tabs - 1)] as const;
  // At once, too, because the page may end without waiting for the result.
  scrubItems(call);
  const end = () => tell({ ended: call.stamp });
  globalThis.addEventListener?.("pagehide", end, { once: true });
  const all = [
    ...(await Promise.all(closing)).flat(),
    await erase(call, core).finally(end),
  ];
  const writes = new Set(all.flatMap((one) => one.writes)).size;
  const messages = all.reduce((sum, one) => sum + one.messages, 0);
  return { dropped: writes + messages > 0, writes, messages };
}
