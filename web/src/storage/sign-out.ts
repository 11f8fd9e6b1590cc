/* Signs a user out in all tabs of the device.
 *
 *    signOut() --Call--> the user's other tabs close --Answer--> erase
 *                        they erase, too <--End--------------------'
 *
 * Those tabs may have other hosts, so the call takes a BroadcastChannel. A
 * frozen or cached page misses it, and finds a stamp in localStorage instead.
 * Tabs of release 0.4.0 take part, so the messages keep its field names.
 *
 * A client that still waits for its first token closes as soon as that token
 * turns out to belong to the user who signed out. */
import { digest } from "../bytes.js";
import type { Core, Unsent } from "../tab/core.js";
import { nextTask } from "../tab/task.js";
import type { SignedOut } from "../types.js";
import { UNAVAILABLE } from "../wire/wire.js";
import {
  eraseFallback,
  eraseLeftovers,
  eraseSignedOut,
  type Identity,
} from "./erase.js";
import { readHint, withLocal, writeHint } from "./local.js";
import { releasedPrefix } from "./released.js";

/** The name of the channel, and the key of the stamps. */
const NAME = "baton-out";
const STAMPS_MAX = 32;
const STAMP_MIN = 2;
/* A tab that hangs can't say what it drops. */
const ANSWER_MS = 500;
/* A tab that hangs in signOut() must not keep the others from erasing. */
const COUNT_MS = 10_000;
const REASON = "the user has signed out: call connect() again";

const [PREFIX, SUBJECT, ENDED] = ["w", "gm", "gv"] as const;

interface Call {
  /** Random; from STAMP_MIN on, except from 0.4.0. */
  stamp: number;
  user: string;
  [SUBJECT]: string;
  /** releasedPrefix(), which has the device's name. */
  [PREFIX]: string;
}
interface Answer {
  answered: number; // a call's stamp
  unsent: Unsent;
}
interface End {
  [ENDED]: number; // a call's stamp
}
type Notice = Partial<Call & Answer & End>;
type Stamps = Record<string, number>;

function identityOf({ user, subject, claims, store }: Core): Identity {
  const [login] = store.loginsFor(claims);
  return {
    user: user || (login?.user ?? ""),
    subject: subject || (login?.subject ?? ""),
  };
}

function concerns(call: Call, core: Core): boolean {
  const { user, subject } = identityOf(core);
  const [, device, scope] = JSON.parse(call[PREFIX]) as string[];
  const ownScope = core.store.location.scope;
  if (device != core.device) {
    return false;
  }
  // A tab that has never had a token knows its user only by the option `scope`.
  const isAnonymous = !call.user && !call[SUBJECT];
  if (isAnonymous && !scope == !ownScope) {
    return scope == ownScope;
  }
  return user && call.user ? user == call.user : subject == call[SUBJECT];
}

const readStamps = (): Stamps => readHint(NAME) ?? {};
const stampKey = ({ device }: Core, name: string) => digest(device + name);
/** Stands for the user in a sign-out for which no relay had named one. */
const anyUserOf = ({ store }: Core, subject: string) =>
  `?${subject || releasedPrefix(store.location)}`;

/** 0: the user has never signed out. undefined: a worker can't tell. */
export const stampOf = (core: Core, user: string): number | undefined =>
  withLocal(() => readStamps()[stampKey(core, user)] ?? 0);

/** Finishes the sign-outs of pages of 0.4.0. Returns true if there were any. */
export async function finishSignOuts(core: Core): Promise<boolean> {
  const erasing = core.store
    .loginsFor("")
    .flatMap(({ user, stamp: before }) => {
      const stamp = stampOf(core, user);
      const isNew = stamp && stamp < STAMP_MIN && stamp != (before ?? stamp);
      return isNew ? eraseLeftovers(core.store, user, stamp) : [];
    });
  await Promise.all(erasing).catch((error) => core.failed(error));
  return erasing.length > 0;
}

function listen(receive: (notice: Notice) => void) {
  const channel = new BroadcastChannel(NAME);
  channel.onmessage = ({ data }: { data: Notice }) => receive(data);
  (channel as { unref?(): void }).unref?.(); // Node.js may exit
  return channel;
}

function announce(notice: Answer | End): void {
  const channel = new BroadcastChannel(NAME);
  channel.postMessage(notice);
  channel.close();
}

/** Closes the tab, and returns what it has dropped. */
async function quit(core: Core): Promise<Unsent> {
  const unsent = core.dropData({ status: UNAVAILABLE, message: REASON });
  core.emit("out", () => unsent);
  core.closeNow();
  core.setStatus({ ...core.status, state: "closed", code: 0, reason: REASON });
  await nextTask();
  return unsent;
}

/** Takes over the channel of a call, which may have the end waiting in it. */
function endOf(channel: BroadcastChannel, stamp: number): Promise<void> {
  return new Promise((resolve) => {
    const end = () => resolve(channel.close());
    const timer = setTimeout(end, COUNT_MS);
    (timer as unknown as { unref?(): void }).unref?.(); // Node.js may exit
    channel.onmessage = ({ data }: { data: Notice }) =>
      data[ENDED] == stamp && end();
  });
}

/** Another tab has signed out. It counts what it erases, so it goes first. */
async function follow(
  core: Core,
  channel: BroadcastChannel,
  stamp: number,
  notBefore: number,
): Promise<void> {
  const identity = identityOf(core);
  const counted = endOf(channel, stamp);
  announce({ answered: stamp, unsent: await quit(core) });
  await counted;
  // A tab of 0.4.0 doesn't know this store, and has left the old logins there.
  const after = stamp < STAMP_MIN ? notBefore : 0;
  await eraseSignedOut(core.store, identity, after).catch((error) =>
    core.failed(error),
  );
}

/** Closes the tab when its user signs out in another one. */
export function watchSignOut(core: Core): void {
  let channel: BroadcastChannel | undefined;
  /** The stamps when the page first left; it has heard each sign-out before. */
  let away: { since: number; stamps: Stamps } | undefined;
  /** The calls that came before the tab knew its user, who may be one of theirs. */
  const undecided: Call[] = [];
  const startedAt = Date.now();
  const obey = (stamp: number, since: number) => {
    const taken = channel ?? listen(() => {});
    channel = undefined;
    void follow(core, taken, stamp, since);
  };
  const open = () => {
    if (!core.closed.aborted) {
      channel ??= listen((call) => {
        if (call.stamp && concerns(call as Call, core)) {
          obey(call.stamp, Date.now());
        } else if (call.stamp && !core.claims && !core.user) {
          undecided.push(call as Call);
        }
      });
    }
  };
  // An open channel would keep the page out of some back-forward caches.
  const close = () => (channel = void channel?.close());
  core.closed.addEventListener("abort", close);
  core.events.add("leave", () => {
    away = { since: Date.now(), stamps: away?.stamps ?? readStamps() };
    close();
  });
  core.events.add("host", ({ frame, status }) => {
    const decided = core.claims || core.user ? undecided.splice(0) : [];
    const missed = decided.find((call) => concerns(call, core));
    if (missed) {
      obey(missed.stamp, startedAt);
      return;
    }
    // The stamp may reach this page's localStorage only after it has woken.
    if (away && (!channel || status || frame?.state || frame?.ping)) {
      const { user, subject } = identityOf(core);
      const { since, stamps } = away;
      const now = readStamps();
      const key = [
        user || subject,
        anyUserOf(core, subject),
        anyUserOf(core, ""),
      ]
        .map((name) => stampKey(core, name))
        .find((one) => now[one] && now[one] != stamps[one]);
      if (key) {
        obey(now[key], since);
      }
    }
    open();
  });
  open();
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
  const identity = identityOf(core);
  const { user, subject } = identity;
  const stamp = STAMP_MIN + Math.random();
  const prefix = releasedPrefix(core.store.location);
  const { status, devices } = core.debug.snapshot();
  const own = devices.find(({ device }) => device == core.device);
  const tabs = (status.state == "online" && own?.tabs) || Infinity;
  const stamps = Object.entries(readStamps()).slice(-STAMPS_MAX);
  for (const name of [user || anyUserOf(core, subject), subject]) {
    stamps.push([stampKey(core, name), stamp]);
  }
  writeHint(NAME, Object.fromEntries(stamps));
  core.store.forgetUser(user);
  eraseFallback(user);
  const end = () => announce({ [ENDED]: stamp });
  globalThis.addEventListener?.("pagehide", end, { once: true });
  const dropped = await Promise.all([
    quit(core),
    callTabs({ stamp, user, [SUBJECT]: subject, [PREFIX]: prefix }, tabs - 1),
  ]);
  const erased = await eraseSignedOut(core.store, identity).finally(end);
  const all = [...dropped.flat(), erased];
  const writes = new Set(all.flatMap((one) => one.writes)).size;
  const messages = all.reduce((sum, one) => sum + one.messages, 0);
  return { dropped: writes + messages > 0, writes, messages };
}
