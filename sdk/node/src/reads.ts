// Combines concurrent calls of `leader` and `verify` into one request for a list
// of users. Only a call's first attempt is shared. If the list doesn't answer a
// call, that call asks again on its own route, with its own token and timeout.
import { setImmediate } from "node:timers/promises";

import { BatonError, hasCode } from "./errors.js";
import type { Relays } from "./relays.js";
import { type Attempt, Route } from "./route.js";
import type { Abortable, Leader } from "./types.js";
import type { Fields } from "./wire.js";

/**
 * A relay reads 64 users of a list at a time, so a longer list would need more
 * patience than a lone call. With these limits, a list also fits into a body.
 */
const USERS_MAX = 128;
const NAME_LENGTH_MAX = 128;

/** This copy keeps working if an app's test installs fake timers later. */
const nextTurn = setImmediate;

type Request = Fields & Abortable;

interface Kind<Answer> {
  path: string;
  /** The fields that a request may have, if a list is to answer it. */
  fields: Set<string>;
  /** Returns undefined if the call must ask for itself. */
  answerOf(row: Leader, request: Fields): Answer | undefined;
}

const LEADER: Kind<Leader> = {
  path: "/v1/leader",
  fields: new Set(["user", "role", "consistency", "value"]),
  answerOf: (row) => row,
};

const VERIFY: Kind<{ valid: boolean }> = {
  path: "/v1/verify",
  fields: new Set(["user", "role", "epoch"]),
  // Only /v1/verify records a false claim, which is how split brain is detected.
  answerOf: (row, { epoch }) =>
    row.holder && row.epoch === epoch ? { valid: true } : undefined,
};

export class Reads {
  readonly #relays: Relays;
  /** The lists that aren't sent yet, by their token. */
  readonly #open = new Map<string, List[]>();
  /** Resolves once those lists take no more calls. */
  #closed = Promise.resolve();
  /** How many calls are in their first attempt. */
  #active = 0;

  constructor(relays: Relays) {
    this.#relays = relays;
  }

  leader(request: Request): Promise<Leader> {
    return this.#read(LEADER, request);
  }

  async verify(request: Request): Promise<boolean> {
    return (await this.#read(VERIFY, request)).valid;
  }

  async #read<T>(kind: Kind<T>, { signal, ...fields }: Request): Promise<T> {
    const route = new Route(this.#relays, signal);
    const first = fitsList(kind, fields)
      ? (attempt: Attempt) => this.#share(kind, route, fields, attempt)
      : undefined;
    return route.call(kind.path, fields, { first });
  }

  async #share<T>(kind: Kind<T>, route: Route, fields: Fields, how: Attempt) {
    const token = await route.token(how);
    route.signal?.throwIfAborted();
    const list = this.#listFor(fields, token, how);
    this.#active++;
    try {
      const row = await list.add(fields.user as string, route);
      const answer = row && kind.answerOf(row, fields);
      return (
        answer ?? (await route.post<T>(kind.path, fields, { token, ...how }))
      );
    } finally {
      this.#active--;
    }
  }

  #listFor(fields: Fields, token: string, attempt: Attempt): List {
    if (!this.#open.size) {
      // A busy client also waits for the callers that this turn's other I/O wakes.
      const turn = this.#active ? nextTurn() : Promise.resolve();
      // A later call must not join a list, whose answer may be older than it.
      this.#closed = turn.then(() => this.#open.clear());
    }
    const lists = this.#open.get(token) ?? [];
    const open = lists.findLast((one) => one.takes(fields));
    if (open) {
      return open;
    }
    const list = new List(this.#relays, fields, { token, ...attempt });
    lists.push(list);
    this.#open.set(token, lists);
    void this.#closed.then(() => list.send());
    return list;
  }
}

function fitsList(kind: Kind<unknown>, fields: Fields): boolean {
  const { user } = fields;
  return (
    typeof user == "string" &&
    user.length <= NAME_LENGTH_MAX &&
    Object.keys(fields).every(
      (name) => kind.fields.has(name) || fields[name] === undefined,
    )
  );
}

interface Member {
  user: string;
  route: Route;
  /** Without a row, the call asks for itself. */
  resolve(row?: Leader): void;
  reject(error: unknown): void;
}

/** The calls that share one request. */
class List {
  /** Only the calls that still wait. */
  readonly #members = new Set<Member>();
  readonly #options: Fields;
  readonly #attempt: Attempt;
  readonly #route: Route;
  /** Only if all calls can be cancelled. */
  #hangUp?: AbortController;

  constructor(
    relays: Relays,
    { role, consistency, value }: Fields,
    attempt: Attempt,
  ) {
    this.#options = { role, consistency, value };
    this.#attempt = attempt;
    this.#route = new Route(relays);
  }

  takes({ role, consistency, value }: Fields): boolean {
    return (
      this.#members.size < USERS_MAX &&
      role === this.#options.role &&
      consistency === this.#options.consistency &&
      value === this.#options.value
    );
  }

  add(user: string, route: Route): Promise<Leader | undefined> {
    const { signal } = route;
    let member: Member;
    const row = new Promise<Leader | undefined>((resolve, reject) => {
      this.#members.add((member = { user, route, resolve, reject }));
    });
    if (!signal) {
      return row;
    }
    const leave = () => this.#leave(member, signal.reason);
    signal.addEventListener("abort", leave);
    return row.finally(() => signal.removeEventListener("abort", leave));
  }

  #leave(member: Member, reason: unknown): void {
    this.#members.delete(member);
    member.route.adopt(this.#route);
    member.reject(reason);
    if (!this.#members.size) {
      this.#hangUp?.abort();
    }
  }

  async send(): Promise<void> {
    const members = [...this.#members];
    const rows = members.length > 1 ? await this.#ask(members) : undefined;
    members.forEach((member, n) => member.resolve(rows?.[n]));
  }

  async #ask(members: Member[]): Promise<Leader[] | undefined> {
    const users = members.map((member) => member.user);
    if (members.every((member) => member.route.signal)) {
      this.#hangUp = new AbortController();
    }
    try {
      const { leaders } = await this.#route.post<{ leaders?: Leader[] }>(
        LEADER.path,
        { ...this.#options, users },
        { ...this.#attempt, signal: this.#hangUp?.signal },
      );
      return leaders?.length == users.length ? leaders : undefined;
    } catch (error) {
      // Any other refusal may concern only one of the users, or the list form.
      if (hasCode(error, 0, 503)) {
        this.#failAll(error as BatonError);
      }
    }
  }

  /** Each call goes on as if its own attempt had failed. */
  #failAll({ status, message, code }: BatonError): void {
    for (const { route, reject } of this.#members) {
      route.adopt(this.#route);
      reject(new BatonError(status, message, code));
    }
  }
}
