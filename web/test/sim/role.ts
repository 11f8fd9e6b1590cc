/* A client's use of one role. It contends, answers and asks, and records that. */
import type { Baton, RoleTarget, Room, Term } from "./api.js";
import { Client } from "./client.js";
import { seconds, type Call, type TermRecord } from "./history.js";
import type { LocalClient } from "./local-client.js";
import { checkHandler } from "./rules/requests.js";
import { stillLeads } from "./rules/rights.js";
import { checkRoleBegins, checkRoleEnds } from "./rules/roles.js";
import type { Election } from "./server/election.js";

export const DEVICE_ROLE = "database";
/** "user" is among them only without a URL. With one, Client leads it. */
export const ROLES = ["sync", DEVICE_ROLE, "user"];
/** With slow apps, each term of the device's role first blocks for up to so long. */
export const SLOW_START_MS = 6000;
/* An answer takes a while, so that terms end meanwhile. */
const ANSWER_MS = 20;
/* After resign(), a tab is no candidate for so long. */
const COOLDOWN_MS = 30_000;

export interface RoleTerm extends TermRecord {
  role: Role;
  at: number;
  /** When its signal aborted; else Infinity. */
  endedAt: number;
  /** The app or an event of the page ended it, rather than a pause. */
  orderly: boolean;
  /** Its role's user when it began, and when it ended. */
  firstUser?: string;
  lastUser?: string;
  /** The state that it began with, and the one that it set. */
  got?: string;
  state: string;
  /** The outcome of its slow start, if it had one. */
  task?: "running" | "done" | "lost";
  /** Its longest right, if that was longer than usual. */
  leaseMs?: number;
}

export interface RoleRequest {
  role: Role;
  to: RoleTarget;
  /** Its role's user at the call. */
  user?: string;
  value: string;
  call: Call;
  handledBy?: RoleTerm;
}

/** A client without a user is everybody's rival. */
export const areRivals = (a?: string, b?: string): boolean =>
  !a || !b || a == b;

export class Role {
  /** Equal for all that take part in one election, if their users are rivals. */
  readonly scope: string;
  /** Undefined if the browser's tabs elect the holder. */
  readonly election?: Election;
  /** Infinity while it doesn't contend. */
  contendsSince = Infinity;
  /** Of its last resign() or stop. */
  resignedAt = -Infinity;
  cooldownEnd = 0;
  /** Of its last `leader` event. */
  shownEpoch = 0;
  #stop?: () => void;
  #startMs?: number;

  constructor(
    readonly client: Client | LocalClient,
    readonly handle: Baton | Room,
    readonly name: string,
  ) {
    if (client instanceof Client && name != DEVICE_ROLE) {
      this.election = client.group.slot(`${name}/0`);
      this.scope = `${name} of ${client.group.name}`;
    } else {
      this.scope = `${name} of ${client.page.localScope}`;
    }
    client.page.world.history.roles.push(this);
    handle.on("leader", ({ scope, epoch }) => {
      if (scope == name) {
        this.shownEpoch = epoch;
      }
    });
  }

  get #now(): number {
    return this.client.page.world.scheduler.now;
  }

  /** Only for a device's role, and only after the client's first token. */
  get user(): string | undefined {
    const { client, election } = this;
    const isKnown =
      !election && client instanceof Client && client.page.hasToken;
    return isKnown ? client.page.settings.user : undefined;
  }

  get contends(): boolean {
    return this.client.open && this.contendsSince < Infinity;
  }

  contend(): void {
    this.client.page.log(`contends for ${this.scope}`);
    this.contendsSince = this.#now;
    this.#stop = this.handle.lead(
      this.name,
      (term) => this.#lead(term),
      this.name == DEVICE_ROLE ? { per: "device" } : {},
    );
  }

  stop(): void {
    this.client.page.log(`no longer contends for ${this.scope}`);
    this.contendsSince = Infinity;
    this.resignedAt = this.#now;
    this.#stop!();
  }

  resign(): void {
    // A tab holds its role until it gives it up, even if its term has lapsed.
    const newest = this.#termsAt({ role: this.name }).at(-1);
    if (newest?.role == this && !newest.orderly) {
      this.cooldownEnd = this.#now + COOLDOWN_MS;
    }
    this.resignedAt = this.#now;
    this.client.page.call("resign", this.scope, () =>
      this.handle.resign(this.name),
    );
  }

  /** Returns the role's addresses: here, and on the user's other devices. */
  targets(): RoleTarget[] {
    const { client, name, handle } = this;
    const devices =
      client instanceof Client && name == DEVICE_ROLE ? client.devices : [];
    return [
      { role: name == "user" ? "leader" : name },
      ...devices
        .filter(({ device }) => device != handle.device)
        .map(({ device }) => ({ role: name, device })),
    ];
  }

  /** True if a request of this client to `to` is meant for that term. */
  addresses(
    { to: { device }, user }: Pick<RoleRequest, "to" | "user">,
    { role, client }: RoleTerm,
  ): boolean {
    return device
      ? role.name == this.name &&
          role.handle.device == device &&
          client instanceof Client &&
          client.page.settings.user == this.client.page.settings.user
      : role.scope == this.scope && areRivals(user, role.user);
  }

  holderAt(to?: RoleTarget): RoleTerm | undefined {
    return this.holdersAt(to).at(-1);
  }

  /** A client without a user sees the holder of each user. */
  holdersAt(to: RoleTarget = { role: this.name }): RoleTerm[] {
    return this.#termsAt(to).filter(
      (record) => record.client.live && stillLeads(record, this.#now),
    );
  }

  #termsAt(to: RoleTarget): RoleTerm[] {
    return this.client.page.world.history.roleTerms.filter((record) =>
      this.addresses({ to, user: this.user }, record),
    );
  }

  ask(to: RoleTarget): void {
    const { page } = this.client;
    const { history } = page.world;
    const value = `<${++history.operations}>`;
    // The handler may run during the call.
    const request = {
      role: this as Role,
      to,
      value,
      user: this.user,
    } as RoleRequest;
    history.roleRequests.push(request);
    const target = to.device ? `${to.role} of ${to.device}` : this.scope;
    request.call = page.call("request", `${target}, ${value}`, () =>
      this.handle.request(to, value),
    );
  }

  #lead(term: Term): void {
    const { client, scope } = this;
    const { page } = client;
    const { world, tab } = page;
    const record: RoleTerm = {
      role: this,
      client,
      scope,
      term,
      at: this.#now,
      endedAt: Infinity,
      rightUntil: this.#now + term.right(),
      orderly: false,
      firstUser: this.user,
      got: term.state,
      state: `<${++world.history.operations}>`,
    };
    page.log(
      `leads ${scope} under epoch ${term.epoch}, from state ${record.got} to ${record.state}`,
    );
    term.state = record.state;
    term.respond((value) => {
      page.log(`handles ${value}`);
      checkHandler(page, value, record);
      return new Promise((resolve) =>
        tab.setTimer(() => resolve(record.state + value), ANSWER_MS),
      );
    });
    term.signal.addEventListener("abort", () => {
      page.log(`stops leading ${scope}`);
      record.endedAt = this.#now;
      record.lastUser = this.user;
      // The history gets the call that ends the term only when that returns.
      world.scheduler.atEndOfTask(() => checkRoleEnds(world, record));
    });
    checkRoleBegins(world, record);
    world.history.roleTerms.push(record);
    if (world.startsSlowly && this.name == DEVICE_ROLE) {
      this.#startSlowly(record);
    }
  }

  /** The task counts only if the term still has its right afterwards. */
  #startSlowly(record: RoleTerm): void {
    const { page } = this.client;
    const { tab, world } = page;
    const ms = (this.#startMs ??= world.scheduler.random.between(
      500,
      SLOW_START_MS,
    ));
    const finish = () => {
      record.task = record.term.right() ? "done" : "lost";
      page.log(`its task is ${record.task}`);
    };
    const begin = () => {
      if (tab.leaving) {
        tab.setTimer(begin, 1);
      } else if (!record.term.signal.aborted) {
        page.log(`computes for ${seconds(ms)}`);
        tab.block(ms, finish);
      }
    };
    record.task = "running";
    tab.post(begin);
  }
}
