/* Messages and requests among the tabs of a browser, over their channel. Each
 * waits in the outbox until the table names its receiver. A request returns there
 * only if it's certain that no handler got it. */
import { checkOptions } from "../arguments.js";
import { hex, randomBytes } from "../bytes.js";
import { failure } from "../errors.js";
import { TIMER_MAX_MS } from "../host/limits.js";
import type { Received } from "../host/protocol.js";
import { isRoleName } from "../lead/names.js";
import {
  errorOf,
  onAbort,
  REASON_MAX,
  requestError,
  TIMEOUT_MS,
  valueOf,
} from "../messages/calls.js";
import {
  checkTarget,
  latestOf,
  payloadOf,
  SEND_OPTIONS,
} from "../messages/envelope.js";
import type {
  AnyTerm,
  RequestOptions,
  Scope,
  SendOptions,
  Target,
} from "../types.js";
import { isBlob, readBlob } from "../values.js";
import {
  FAILURE_ERROR,
  FAILURE_NO_HANDLER,
  INVALID,
  NOT_FOUND,
  STALE_EPOCH,
  UNAVAILABLE,
  UNKNOWN,
  UNSUPPORTED,
} from "../wire/wire.js";
import { Inbox, withData } from "./inbox.js";
import {
  areStrangers,
  STATE_WAIT_MS,
  type Mail,
  type RoleKey,
} from "./protocol.js";
import { candidatesOf } from "./role.js";
import type { Table } from "./table.js";
import type { LocalTabs } from "./tabs.js";

/* The pauses before a holder without a handler is asked again. */
const RETRY_FIRST_MS = 10;
const RETRY_LONGEST_MS = 250;

/** A call of send() or request() that hasn't ended. */
interface Call {
  to: Target;
  mail: Mail;
  term?: AnyTerm;
  /** See latestOf(). */
  latest?: string;
  /** "reading": its Blob. "refused": it pauses after a holder had no handler. */
  state: "reading" | "waiting" | "sent" | "refused";
  /** The table was read after the call, so a missing tab is really absent. */
  isChecked?: boolean;
  refusals: number;
  timer?: ReturnType<typeof setTimeout>;
  resolve(value: unknown): void;
  reject(error: unknown): void;
}

/** "pending": an election will name the receiver. */
type Address = Pick<Mail, "to" | "key" | "connected"> | "pending" | "absent";

const asReceived = ({ message, failed }: Mail) =>
  ({ ...message, data: message.bytes, failed }) as unknown as Received;

function whyLost({ to, key }: Mail, table: Table): string | undefined {
  if (!table.isAlive(to!)) {
    return "its receiver has ended";
  }
  const isEvicted = key && ![table, ...table.others].some(({ id }) => id == to);
  return isEvicted ? "its receiver hangs, and has lost the role" : undefined;
}

export class Mailbox {
  readonly #tabs: LocalTabs;
  /** By their messages' ids, in the order of the calls. */
  readonly #calls = new Map<string, Call>();
  /** Those of them that aren't with a receiver. */
  readonly #outbox = new Set<Call>();
  /** The requests whose handlers run in this tab, by their ids. */
  readonly #taken = new Map<string, Mail>();
  readonly #inbox = new Inbox({
    canTake: ({ key, isRequest }) =>
      !(key && isRequest && this.#tabs.confirmTerms()),
    take: (mail, from) => this.#take(mail, from),
  });

  constructor(tabs: LocalTabs) {
    this.#tabs = tabs;
  }

  async send(to: Target, data: unknown, options: SendOptions): Promise<string> {
    checkOptions(this.#tabs.owner, "send()", options, SEND_OPTIONS);
    const { term, kind = "" } = options;
    const message = { ...this.#messageOf("data", data, term), kind };
    checkTarget(to);
    const latest = latestOf(to, options);
    for (const older of latest ? this.#outbox : []) {
      if (older.latest == latest && older.state == "waiting") {
        older.resolve(undefined);
      }
    }
    await this.#call({ to, mail: { message }, latest }, data, { term });
    return message.id;
  }

  async request(
    to: Target,
    data: unknown,
    options: RequestOptions,
  ): Promise<unknown> {
    checkOptions(
      this.#tabs.owner,
      "request()",
      options,
      "term urgency timeout signal kind",
    );
    try {
      if (to == "all") {
        throw failure(INVALID, 'a request has one receiver, not "all"');
      }
      const message = this.#messageOf("data", data, options.term);
      checkTarget(to);
      const mail = { message, isRequest: true };
      return await this.#call({ to, mail }, data, options);
    } catch (error) {
      throw Object.assign(
        error as Error,
        { maybeDone: false },
        { ...(error as Error) },
      );
    }
  }

  /** The table has been read, or the tab has left it. */
  retry(): void {
    const { table } = this.#tabs;
    for (const call of table?.hasRead ? this.#calls.values() : []) {
      const why = call.state == "sent" && whyLost(call.mail, table!);
      if (why) {
        // Its answer or goodbye may be slower than the end of its lock.
        call.timer ??= setTimeout(() => this.#giveUp(call, why), STATE_WAIT_MS);
      }
    }
    this.#flush();
    this.#inbox.drain();
  }

  isAnswering(key: RoleKey): boolean {
    return [...this.#taken.values()].some((request) => request.key == key);
  }

  /** A tab's answers precede its goodbye, so it never got the other requests. */
  takeGoodbye(from: string, taken: string[]): void {
    for (const [id, call] of this.#calls) {
      if (call.state == "sent" && call.mail.to == from) {
        if (taken.includes(id)) {
          this.#giveUp(call, "its receiver has left");
        } else {
          this.#putBack(call, "waiting");
        }
      }
    }
  }

  /** Returns the requests that this tab leaves unanswered. */
  leave(): string[] {
    this.#inbox.dropRequests();
    return [...this.#taken.keys()];
  }

  /** The tab stays off the channel, so no answer can reach it. */
  abandonRequests(why: string): void {
    for (const call of this.#calls.values()) {
      if (call.state == "sent") {
        this.#giveUp(call, why);
      }
    }
  }

  receive(mail: Mail, from: string): void {
    // An answer may be addressed to a table that this tab has since replaced.
    if (mail.answers) {
      this.#takeAnswer(mail);
    } else if (this.#isReceiver(mail)) {
      this.#inbox.add(mail, from);
    }
  }

  #take(mail: Mail, from: string): void {
    const { closed } = this.#tabs.owner;
    if (mail.isRequest) {
      void this.#answer(mail, from);
    } else if (!closed.aborted && !areStrangers(mail, this.#tabs)) {
      this.#tabs.owner.deliver?.(withData(mail.message));
    }
  }

  #isReceiver({ to, connected }: Mail): boolean {
    const { table, isAlone, owner } = this.#tabs;
    if (connected) {
      return !isAlone && (connected.tab || owner.tab) == owner.tab;
    }
    return to ? to == table?.id : isAlone;
  }

  #messageOf(
    name: "data" | "answer",
    data: unknown,
    term?: AnyTerm,
  ): Mail["message"] {
    const { owner } = this.#tabs;
    return {
      ...payloadOf(owner, name, data),
      id: hex(randomBytes(16)),
      recovered: false,
      device: owner.device,
      tab: owner.tab,
      scope: term?.scope as Scope | undefined,
      ...(isRoleName(term?.scope) && { role: term!.scope }),
      epoch: term?.epoch ?? 0,
    };
  }

  #call(
    { to, mail, latest }: Pick<Call, "to" | "mail" | "latest">,
    data: unknown,
    options: RequestOptions,
  ): Promise<unknown> {
    const { term, signal, timeout = TIMEOUT_MS } = options;
    if (to == "backend") {
      throw failure(
        UNSUPPORTED,
        "only a relay reaches the backend: give connect() its URL",
      );
    }
    if (term && typeof term.right != "function") {
      throw failure(INVALID, 'the option "term" needs the term from lead()');
    }
    if (signal && typeof signal.addEventListener != "function") {
      throw failure(INVALID, 'the option "signal" needs an AbortSignal');
    }
    const ends: (() => void)[] = [];
    return new Promise((resolve, reject) => {
      const ending = (settle: (value: unknown) => void) => (value: unknown) => {
        this.#calls.delete(mail.message.id);
        this.#outbox.delete(call);
        clearTimeout(call.timer);
        settle(value);
      };
      const state = isBlob(data) ? "reading" : "waiting";
      const call: Call = {
        to,
        mail,
        term,
        latest,
        state,
        refusals: 0,
        resolve: ending(resolve),
        reject: ending(reject),
      };
      this.#calls.set(mail.message.id, call);
      this.#outbox.add(call);
      const timer = setTimeout(
        () => this.#expire(call, timeout),
        Math.min(timeout, TIMER_MAX_MS),
      );
      ends.push(
        () => clearTimeout(timer),
        onAbort(this.#tabs.owner.closed, () =>
          this.#giveUp(call, "the client is closed"),
        ),
        onAbort(signal, () => this.#giveUp(call, "aborted")),
      );
      if (this.#outbox.size == 1 || this.#tabs.isAway) {
        this.#flush();
      }
      if (this.#outbox.has(call)) {
        void this.#prepare(call, data);
      }
    }).finally(() => ends.forEach((end) => end()));
  }

  async #prepare(call: Call, data: unknown): Promise<void> {
    if (isBlob(data)) {
      await readBlob(data).then((bytes) => {
        call.mail.message.bytes = bytes;
        call.state = "waiting";
      }, call.reject);
    }
    await this.#tabs.refresh();
    call.isChecked = true;
    if (this.#outbox.size) {
      void this.#tabs.refresh(); // one more reading serves all such calls
    }
  }

  #expire(call: Call, ms: number): void {
    if (call.state == "sent") {
      this.#giveUp(call, `no answer within ${ms} ms`);
    } else if (this.#addressOf(call) == "pending") {
      call.reject(
        requestError(NOT_FOUND, `no tab has taken the role within ${ms} ms`),
      );
    } else if (call.refusals) {
      call.reject(
        requestError(
          UNSUPPORTED,
          "the role's holder takes no requests: call term.respond()",
        ),
      );
    } else {
      this.#giveUp(call, `no receiver within ${ms} ms`);
    }
  }

  #giveUp(call: Call, why: string): void {
    call.reject(
      call.state == "sent"
        ? requestError(UNKNOWN, `${why}: the request may have been done`)
        : requestError(UNAVAILABLE, `${why}: nothing was sent`),
    );
  }

  #putBack(call: Call, state: Call["state"]): void {
    clearTimeout(call.timer);
    call.timer = undefined;
    call.state = state;
    this.#outbox.add(call);
  }

  #flush(): void {
    const tabs = this.#tabs;
    for (const call of this.#outbox) {
      // Later messages must not overtake these.
      if (call.state == "reading" || (call.term && tabs.confirmTerms())) {
        return;
      }
      // A page that has left the table can still post, but gets no answer.
      const isPossible = tabs.table || (tabs.isAway && !call.mail.isRequest);
      if (call.state == "waiting" && isPossible) {
        try {
          this.#attempt(call);
        } catch (error) {
          call.reject(error); // it must not fail or hold up the other calls
        }
      }
    }
  }

  #attempt(call: Call): void {
    const { mail, term } = call;
    if (term && !term.right()) {
      return call.reject(requestError(STALE_EPOCH, "the term is over"));
    }
    const address = this.#addressOf(call);
    if (typeof address == "object") {
      call.state = "sent";
      this.#outbox.delete(call);
      this.#post(Object.assign(mail, address));
      if (!mail.isRequest) {
        call.resolve(undefined);
      }
    } else if (address == "absent" && call.isChecked && this.#tabs.table) {
      call.reject(requestError(NOT_FOUND, this.#explainAbsence(call.to)));
    }
  }

  /** "leader" means the built-in role, which an app with named roles lacks. */
  #explainAbsence(to: Target): string {
    const text = "this browser has no such receiver";
    const isForRole =
      typeof to == "object" ? "role" in to : to == "leader" || to == "backup";
    const targets = this.#tabs
      .leaders()
      .filter(({ role, holder }) => role && holder)
      .map(({ role }) => `{ role: ${JSON.stringify(role)} }`);
    return isForRole && targets.length
      ? `${text}. Named roles are elected separately: send to ${targets.join(" or ")}`
      : text;
  }

  #addressOf({ to, mail: { isRequest } }: Call): Address {
    const tabs = this.#tabs;
    const { device, tab, role }: Exclude<Target, string> =
      typeof to == "object"
        ? to
        : to == "leader" || to == "backup"
          ? { role: to }
          : {};
    const at = (id?: string): Address => (id ? { to: id } : "absent");
    if (device && device != tabs.owner.device) {
      return "absent";
    }
    if (!tabs.isAlone && (tab || !role)) {
      return tab == tabs.owner.tab
        ? at(tabs.table?.id)
        : { connected: { tab } };
    }
    // A Message or Leader names its tab, whatever its role.
    if (tab && !(role && !isRoleName(role))) {
      return at(tabs.rows.filter((row) => row.tab == tab).at(-1)?.id);
    }
    if (!role && !isRequest) {
      return {};
    }
    if (!role) {
      const newest = tabs.rows.filter(({ isAlone }) => isAlone).at(-1);
      return at((tabs.holderOf("user/device")?.row ?? newest)?.id);
    }
    let key: RoleKey = device ? "user/device" : "user/user";
    if (role == "backup") {
      return at(tabs.backupOf(key)?.row.id);
    }
    if (role != "leader") {
      key = `${device || !tabs.isAlone || tabs.hasDeviceRole(role) ? "device" : "user"}/${role}`;
    }
    const holder = tabs.receiverOf(key);
    if (holder) {
      return { to: holder.row.id, key };
    }
    const isContested = candidatesOf(tabs.rows, key).some(
      ({ score }) => score != undefined,
    );
    return isContested || (isRequest && role != "leader")
      ? "pending"
      : "absent";
  }

  #post(mail: Mail): void {
    const { table, user } = this.#tabs;
    // The receiver checks it, because either tab may just have logged in.
    mail.user = user;
    if (table && mail.to == table.id) {
      queueMicrotask(() => this.receive(mail, table.id));
    } else {
      this.#tabs.post({ mail });
    }
  }

  #takeAnswer(answer: Mail): void {
    const call = this.#calls.get(answer.answers!);
    if (answer.failed == FAILURE_NO_HANDLER && call?.mail.key) {
      const ms = Math.min(
        RETRY_FIRST_MS * 2 ** call.refusals++,
        RETRY_LONGEST_MS,
      );
      this.#putBack(call, "refused");
      call.timer = setTimeout(() => {
        this.#putBack(call, "waiting");
        void this.#tabs.refresh();
      }, ms);
    } else if (call && areStrangers(answer, this.#tabs)) {
      this.#giveUp(call, "its receiver belongs to another user");
    } else if (answer.failed) {
      call?.reject(errorOf(asReceived(answer)));
    } else {
      call?.resolve(valueOf(asReceived(answer)));
    }
  }

  async #answer(request: Mail, from: string): Promise<void> {
    const { key, message } = request;
    const ofTab = this.#tabs.owner.handler?.();
    const handler = key ? this.#tabs.roleOf(key)?.lead.handlerOr(ofTab) : ofTab;
    const reply = async (data: unknown, failed?: number) => {
      const answer = this.#messageOf("answer", data);
      if (isBlob(data)) {
        answer.bytes = await readBlob(data);
      }
      this.#post({ to: from, message: answer, answers: message.id, failed });
      this.#taken.delete(message.id);
    };
    this.#taken.set(message.id, request);
    try {
      await (handler && !areStrangers(request, this.#tabs)
        ? reply(await handler(valueOf(asReceived(request)), withData(message)))
        : reply("", FAILURE_NO_HANDLER));
    } catch (error) {
      await reply(String(error).slice(0, REASON_MAX), FAILURE_ERROR);
    }
  }
}
