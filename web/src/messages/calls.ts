/* Requests to tabs and to the backend, and their answers; loaded at the first
 * one. Each is a direct message, sent at most once. */
import { backendAnswer, backendError } from "./backend.js";
import { UNREAD, unreadable } from "../crypt/unreadable.js";
import { checkTarget, kindOf, letter, messageOf, senderOf } from "./mail.js";
import type { Core } from "../tab/part.js";
import type {
  Handler,
  Message,
  RequestError,
  RequestOptions,
  Target,
} from "../types.js";
import {
  AWAY,
  INVALID,
  LOST,
  NO_HANDLER,
  NOT_FOUND,
  REQUESTS,
  THREW,
  TO_TAB,
  UNAVAILABLE,
  UNKNOWN,
  UNSUPPORTED,
  type Delivery,
  type TabSend,
} from "../wire/wire.js";

const TIMEOUT_MS = 10_000;
const TIMER_MAX_MS = 2 ** 31 - 1;
const REASON_MAX = 1000;
const UNDELIVERED =
  "didn't get the request: it's away or busy, or its library is too old for requests";

interface Calls {
  /** The newest one answers. */
  handlers: { handler: Handler }[];
  /** By the requests' numbers. */
  waiting: Map<string, (answer: Delivery) => void>;
}

const all = new WeakMap<Core, Calls>();

function callsOf(core: Core): Calls {
  const calls = all.get(core) ?? { handlers: [], waiting: new Map() };
  all.set(core, calls);
  return calls;
}

/** A random number of 56 bits, as the varint that goes on the wire. */
const newNumber = (): Uint8Array =>
  crypto
    .getRandomValues(new Uint8Array(8))
    .map((byte, at) => (at < 7 ? byte | 128 : (byte & 127) | 1));

/** Bytes stay bytes, as far as the receiver can tell: they aren't JSON. */
function valueOf({ data, kind }: Delivery): unknown {
  if (kind == "bytes") {
    return data;
  }
  try {
    return data.length ? JSON.parse(new TextDecoder().decode(data)) : undefined;
  } catch {
    return data; // from a client in another language
  }
}

export function respond(core: Core, handler: Handler): () => void {
  const calls = callsOf(core);
  const entry = { handler };
  calls.handlers.push(entry);
  return () => {
    calls.handlers = calls.handlers.filter((other) => other != entry);
  };
}

/** Takes a request or an answer. */
export async function take(core: Core, delivery: Delivery): Promise<void> {
  const { handlers, waiting } = callsOf(core);
  const { device, tab, request, answers } = delivery;
  if (answers) {
    waiting.get(String(answers))?.(delivery);
    return;
  }
  const reply = async (data: unknown, failed?: number, kind = kindOf(data)) => {
    const send = letter({ device, tab }, data, { keep: false, kind });
    await core.ask({ send: { ...send, answers: request, failed } });
  };
  if (delivery.unreadable) {
    const what = `a request from ${senderOf(delivery)}`;
    core.failed(unreadable(what, delivery.unreadable));
    return reply("", NO_HANDLER, UNREAD).catch(() => {});
  }
  const last = handlers.at(-1);
  try {
    const message: Message = messageOf(delivery);
    await (last
      ? reply(await last.handler(valueOf(delivery), message))
      : reply("", NO_HANDLER));
  } catch (error) {
    // The asking tab reports it, or its timeout does.
    await reply(String(error).slice(0, REASON_MAX), THREW).catch(() => {});
  }
}

function failure(
  core: Core,
  status: number,
  text: string,
  maybeDone = status == UNKNOWN,
): RequestError {
  return Object.assign(core.tools.failure(status, text), { maybeDone });
}

function errorOf(core: Core, answer: Delivery): RequestError {
  const who = `${answer.device}/${answer.tab}`;
  if (answer.unreadable) {
    const error = unreadable(`the answer of ${who}`, answer.unreadable);
    return Object.assign(error, { maybeDone: true });
  }
  if (answer.failed == NO_HANDLER && answer.kind == UNREAD) {
    const error = unreadable("the request", `${who} can't decrypt it`);
    return Object.assign(error, { maybeDone: false });
  }
  if (answer.failed == THREW) {
    const text = `the handler of ${who} failed: ${String(valueOf(answer))}`;
    return Object.assign(failure(core, UNKNOWN, text), { status: "FAILED" });
  }
  return answer.failed == NO_HANDLER
    ? failure(core, UNSUPPORTED, `${who} takes no requests: call respond()`)
    : failure(core, UNAVAILABLE, `${who} ${UNDELIVERED}`);
}

/**
 * A request has one receiver: for a device, that's its leader tab. If it has
 * none, `otherwise` lets the relay choose a tab. An older relay refuses that.
 */
function lettersOf(
  core: Core,
  to: Target,
  data: unknown,
  options: RequestOptions,
): { send: TabSend; otherwise?: TabSend } {
  checkTarget(to);
  if (to == "all") {
    throw core.tools.failure(INVALID, 'a request has one receiver, not "all"');
  }
  const named = to == "device" ? {} : to;
  const one: Target =
    typeof named == "string" || named.tab
      ? named
      : {
          device: named.device ?? (named.role ? "" : core.device),
          role: named.role ?? "leader",
        };
  const kind = to == "backend" ? options.kind : kindOf(data);
  const plain = letter(one, data, { ...options, keep: false, kind });
  const send = { ...plain, request: newNumber() };
  return typeof named == "string" || named.tab || named.role
    ? { send }
    : { send, otherwise: { ...send, target: TO_TAB, name: "" } };
}

export function request(
  core: Core,
  to: Target,
  data: unknown,
  options: RequestOptions = {},
): Promise<unknown> {
  const { timeout = TIMEOUT_MS, signal } = options;
  const { waiting } = callsOf(core);
  const ends: (() => void)[] = [];
  return new Promise((resolve, reject) => {
    const { send, otherwise } = lettersOf(core, to, data, options);
    let left = false; // it may have reached the relay
    let over = false;
    const giveUp = (why: string) => {
      over = true;
      reject(
        left
          ? failure(core, UNKNOWN, `${why}: the request may have been done`)
          : failure(core, UNAVAILABLE, `${why}: the request wasn't sent`),
      );
    };
    const attempt = async () => {
      if (left || over) {
        return;
      }
      if (core.session && !(core.features & REQUESTS)) {
        reject(failure(core, UNSUPPORTED, "requests need a newer relay"));
        return;
      }
      left = true;
      let answer = await core.once({ send });
      if (answer.status == NOT_FOUND && otherwise && !over) {
        answer = await core.once({ send: otherwise });
      }
      const { status = 0, message = "" } = answer;
      left = status != AWAY;
      if (to == "backend" && status == LOST) {
        giveUp("the connection was lost");
      } else if (to == "backend" && !status) {
        resolve(backendAnswer(core, answer));
      } else if (to == "backend" && left) {
        reject(backendError(core, answer));
      } else if (status && left && status != LOST) {
        // After LOST, a tab's answer may still come on the next connection.
        reject(failure(core, status, message, false));
      }
    };
    const timer = setTimeout(
      () => giveUp(`no answer within ${timeout} ms`),
      Math.min(timeout, TIMER_MAX_MS),
    );
    waiting.set(String(send.request), (answer) =>
      answer.failed || answer.unreadable
        ? reject(errorOf(core, answer))
        : resolve(valueOf(answer)),
    );
    ends.push(
      () => clearTimeout(timer),
      () => waiting.delete(String(send.request)),
      core.on("session", () => void attempt()),
      onAbort(core.closed, () => giveUp("the client is closed")),
      onAbort(signal, () => giveUp("aborted")),
    );
    // Without a session, the answer couldn't find this tab.
    if (core.session) {
      void attempt();
    }
  })
    .catch((error: Error) => {
      throw Object.assign(error, { maybeDone: false }, { ...error });
    })
    .finally(() => ends.forEach((end) => end()));
}

/* Requests share one listener for each signal, because Node.js warns of a leak
 * at the eleventh. */
const aborts = new WeakMap<AbortSignal, Set<() => void>>();

function abortAll(this: AbortSignal): void {
  aborts.get(this)!.forEach((act) => act());
}

/** Returns a function that ends the wait. */
function onAbort(signal: AbortSignal | undefined, act: () => void): () => void {
  if (!signal) {
    return () => {};
  }
  if (signal.aborted) {
    act();
  }
  const acts = aborts.get(signal) ?? new Set();
  if (!acts.size) {
    signal.addEventListener("abort", abortAll);
  }
  aborts.set(signal, acts.add(act));
  return () => {
    acts.delete(act);
    if (!acts.size) {
      signal.removeEventListener("abort", abortAll);
    }
  };
}
