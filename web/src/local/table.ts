/* A table with a row for each tab, kept in the names of Web Locks. A tab writes
 * only its own row, and query() reads all rows at one instant. The channel only
 * tells tabs when to read. docs/internals/design/browser.md has the argument
 * why terms can't overlap.
 *
 *    NAME life ID                    exclusive; others wait for it to notice a crash
 *    NAME row ID VERSION I N TEXT    shared; part I of the N parts of a row's JSON
 *    NAME will ID                    shared among the others; ID breaks it to
 *                                    announce a goodbye, which may come after its end
 *
 * A lock counts only in that mode, so a waiter or thief never passes for its owner. */
import { parseJson, randomName } from "../bytes.js";
import { clock } from "../tab/clock.js";
import type { Epochs } from "./epochs.js";
import { Outsiders, type FormerClaim } from "./outsiders.js";
import { checkLockManager, onMove, pendingCheck } from "./page-locks.js";
import { breakLock, Hold, platform, type Channel } from "./platform.js";
import {
  areStrangers,
  EVICT_MS,
  RENEW_MS,
  RIGHT_MS,
  STATE_WAIT_MS,
  type Entry,
  type OfUser,
  type Post,
  type RoleKey,
  type Row,
} from "./protocol.js";

/* WebKit refuses names of over 1,024 UTF-16 units. */
const PART_MAX = 450;

/* If locks outlast crashes, a holder counts as crashed so long after its right. */
const CRASHED_MS = 30_000;

const partsOf = (text: string): string[] =>
  text.length > PART_MAX
    ? text.match(RegExp(`.{1,${PART_MAX}}`, "gsu"))!
    : [text];

/** This tab's row, as found at the same instant as `Table.others`. */
export interface Reading {
  own?: Row;
  /** No tab can evict that row before this time of clock(). */
  until: number;
  /** The tab has been without a row at some time since the last reading. */
  wasEvicted: boolean;
}

export interface TableOwner extends OfUser {
  readonly epochs: Epochs;
  /** undefined: the tab only reads, and holds no lock. */
  entry(): Entry | undefined;
  /** Without a reading, a tab has just ended. */
  decide(reading?: Reading): void;
  receive(post: Post, from: string): void;
  /** This tab has evicted another one. */
  evicted(): void;
  /** Another tab has broken a lock of this tab's row. A reading follows. */
  lostRow(): void;
  /** The table is of no more use. Without an error, a new one may work. */
  broken(error?: unknown): void;
}

interface Written {
  version: number;
  text: string;
  highest: number;
  at: number;
  rightMs: number;
  holds: Hold[];
}

interface Sighting {
  version: number;
  at: number;
  isEvicted?: boolean;
}

interface Contents {
  alive: Set<string>;
  wills: Set<string>;
  /** In the order of their versions, each with one of its locks. */
  rows: (Row & { lock: string })[];
}

function parse(table: string, { held = [] }: LockManagerSnapshot): Contents {
  const found: Contents = { alive: new Set(), wills: new Set(), rows: [] };
  const texts: Record<string, string[]> = {};
  for (const { name: lock = "", mode } of held) {
    const [name, kind, id, version, at, count, ...words] = lock.split(" ");
    if (name != table || (mode == "exclusive") != (kind == "life")) {
      continue;
    }
    if (kind == "life") {
      found.alive.add(id);
    } else if (kind == "will") {
      found.wills.add(id);
    } else if (kind == "row") {
      const parts = (texts[`${id} ${version}`] ??= []);
      parts[+at] = words.join(" ");
      if (Object.keys(parts).length == +count) {
        const row = parseJson(parts.join("")) as Row;
        found.rows.push({ ...row, id, version: +version, lock });
      }
    }
  }
  found.rows = found.rows
    .filter(({ id }) => found.alive.has(id))
    .sort((a, b) => a.version - b.version);
  return found;
}

const hasClaim = ({ roles }: Entry): boolean =>
  Object.values(roles).some((role) => role?.claims);

export class Table {
  readonly id = Date.now().toString(36) + randomName();
  /** The newest row of each other tab, in the order of their ids. */
  others: Row[] = [];
  /** The end of the newest row's right, by clock(). It applies from the next reading on. */
  writtenUntil = 0;
  /**
   * By this time of performance.now(), a reading shows the rows whose announcements
   * came before this tab listened. Their rights count only from that reading.
   */
  readonly settlesAt = performance.now() + RENEW_MS;
  readonly outsiders = new Outsiders(this.id);
  readonly #name: string;
  readonly #owner: TableOwner;
  readonly #locks = platform().locks;
  readonly #channel: Channel;
  readonly #stopMoves = onMove(() => void this.sync());
  #contents?: Contents;
  #life?: Hold;
  #written?: Written;
  /** The holds of all of its rows, also of one that is being written. */
  readonly #holds = new Set<Hold>();
  #version = 0;
  /** When each tab's newest version was first seen, by performance.now(). */
  readonly #seen = new Map<string, Sighting>();
  readonly #watches = new Map<string, { life: Hold; will?: Hold }>();
  /** Tabs that have said goodbye, while their locks linger. */
  readonly #departed = new Set<string>();
  /** Ended tabs whose goodbye is on its way, with the end of the wait. */
  readonly #awaited = new Map<string, number>();
  #crashTimer?: ReturnType<typeof setTimeout>;
  #lastSync?: Promise<void>;
  #isQueued = false;
  #isClosed = false;

  /** `former` is the table that this tab has left before. */
  constructor(name: string, owner: TableOwner, former?: Table) {
    this.#name = name;
    this.#owner = owner;
    this.#channel = platform().channel(name);
    this.#channel.onmessage = ({ data }: { data: [string, Post] }) =>
      this.#receive(...data);
    if (former && former.#locks != this.#locks) {
      this.outsiders.respect(former.#claims);
    } else if (former) {
      this.outsiders.respect(former.outsiders.formerClaims);
    }
  }

  get #claims(): FormerClaim[] {
    const own = this.rivals.filter(hasClaim).map((row) => ({
      id: row.id,
      expiry: this.expiryOf(row),
      leaseMs: (row.rightMs ?? RIGHT_MS) + EVICT_MS - RIGHT_MS,
    }));
    return [...this.outsiders.formerClaims, ...own];
  }

  get hasRead(): boolean {
    return !!this.#contents;
  }

  /** The other tabs, without those of another user. */
  get rivals(): Row[] {
    return this.others.filter((row) => !areStrangers(row, this.#owner));
  }

  /**
   * No term may begin before this time of performance.now(). A goodbye may still
   * bring a state, or a tab with another lock manager may still have a right.
   */
  get termsBeginAt(): number {
    const expiries = this.outsiders.formerClaims.map(({ expiry }) => expiry);
    return Math.max(0, ...this.#awaited.values(), ...expiries);
  }

  /** True if the last reading shows no other tab with a part in that role. */
  isUncontested(key: RoleKey): boolean {
    return !!this.#contents && !this.others.some(({ roles }) => roles[key]);
  }

  /** Also true for an evicted tab. */
  isAlive(id: string): boolean {
    return id == this.id || !!this.#contents?.alive.has(id);
  }

  post(post: Post): void {
    if (!this.#isClosed) {
      this.#channel.postMessage([this.id, post]);
    }
  }

  /** Writes this tab's row if that's due, reads the table, and lets the owner decide. */
  sync(): Promise<void> {
    // The former lock manager may never answer the step that is under way.
    if (!this.#isClosed && platform().locks != this.#locks) {
      this.post({ isSplit: true });
      this.#owner.broken();
      return Promise.resolve();
    }
    if (!this.#isQueued) {
      this.#isQueued = true;
      const step = async () => {
        if (pendingCheck()) {
          await pendingCheck();
        }
        this.#isQueued = false;
        if (!this.#isClosed) {
          await this.#step();
        }
      };
      // The first step starts at once, because the lock manager's first answer is slow.
      this.#lastSync = (this.#lastSync?.then(step) ?? step()).catch(
        (error) => void (this.#isClosed || this.#owner.broken(error)),
      );
    }
    return this.#lastSync!;
  }

  /** The time of performance.now() at which the row's right is certainly over. */
  expiryOf({ id }: Row): number {
    const rights = this.#rowsOf(id).map(({ rightMs = RIGHT_MS }) => rightMs);
    return this.#seen.get(id)!.at + Math.max(...rights) + EVICT_MS - RIGHT_MS;
  }

  /** True if another tab hasn't written for longer than a running holder would. */
  isQuiet({ id }: Row): boolean {
    const at = this.#seen.get(id)?.at ?? Infinity;
    return performance.now() > at + 2 * RENEW_MS;
  }

  /** Only after expiryOf(). A row that the tab has written since then stays. */
  evict({ id }: Row): void {
    const seen = this.#seen.get(id)!;
    if (!seen.isEvicted) {
      seen.isEvicted = true;
      this.#owner.evicted();
    }
    this.#breakRows(id);
  }

  #breakRows(id: string): void {
    if (this.#locks.outlastCrashes) {
      // The substitute for Web Locks tells a lock's owner only at its next reading.
      this.post({ evicts: id });
    }
    for (const row of this.#rowsOf(id)) {
      void breakLock(this.#locks, row.lock).then(() => this.sync());
    }
  }

  #rowsOf(id: string): Contents["rows"] {
    return this.#contents!.rows.filter((row) => row.id == id);
  }

  announceGoodbye(): void {
    void breakLock(this.#locks, `${this.#name} will ${this.id}`);
  }

  /** The tab's terms must have ended. */
  close(goodbye: Post): void {
    if (this.#life) {
      this.post(goodbye);
    }
    this.#isClosed = true;
    this.#stopMoves();
    clearTimeout(this.#crashTimer);
    // A message would evict the page from the back-forward cache.
    this.#channel.close();
    this.#life?.release();
    this.#holds.forEach((hold) => hold.release());
    this.#watches.forEach((_, id) => this.#unwatch(id));
  }

  #receive(from: string, post: Post): void {
    if (post.version) {
      this.#see(from, post.version);
    }
    if (post.isSplit) {
      checkLockManager();
    }
    if (post.evicts == this.id) {
      this.#owner.lostRow();
    }
    const isUnseen = this.outsiders.hear(from, post);
    this.#owner.receive(post, from);
    if (post.goodbye) {
      this.#departed.add(from);
      this.#awaited.delete(from);
      this.#unwatch(from);
      this.#ended(from);
    } else if (post.changed || isUnseen) {
      void this.sync();
    }
  }

  #see(id: string, version: number): void {
    if (version > (this.#seen.get(id)?.version ?? 0)) {
      this.#seen.set(id, { version, at: performance.now() });
    }
  }

  /** A successor claims at once, which saves it one reading. */
  #ended(id: string): void {
    if (this.#contents && !this.#isClosed) {
      this.others = this.others.filter((row) => row.id != id);
      this.#owner.decide();
    }
    void this.sync();
  }

  #hold(name: string, mode: LockMode, stolen?: () => void): Hold {
    return new Hold(this.#locks, `${this.#name} ${name}`, mode, () => {
      stolen?.();
      void this.sync();
    });
  }

  #isDue(entry: Entry): boolean {
    const last = this.#written;
    return (
      last?.text != JSON.stringify(entry) ||
      last.highest != this.#owner.epochs.highest ||
      (hasClaim(entry) && clock() > last.at + RENEW_MS / 2)
    );
  }

  #write(entry: Entry): Written {
    const { highest } = this.#owner.epochs;
    const at = clock();
    const version = ++this.#version;
    this.writtenUntil = at + entry.rightMs!;
    const parts = partsOf(JSON.stringify({ ...entry, highest }));
    this.#life ??= this.#hold(`life ${this.id}`, "exclusive");
    const holds = parts.map((part, i) =>
      this.#hold(
        `row ${this.id} ${version} ${i} ${parts.length} ${part}`,
        "shared",
        () => this.#owner.lostRow(),
      ),
    );
    holds.forEach((hold) => this.#holds.add(hold));
    // At once: if the tab stops now, the others must count from this time.
    if (hasClaim(entry)) {
      this.post({ version, givesWay: true });
    }
    const text = JSON.stringify(entry);
    return { version, text, highest, at, rightMs: entry.rightMs!, holds };
  }

  async #step(): Promise<void> {
    const owner = this.#owner;
    const entry = owner.entry();
    const last = this.#written;
    const next = entry && this.#isDue(entry) ? this.#write(entry) : last;
    const beganAt = performance.now();
    let contents = parse(this.#name, await this.#locks.query());
    const find = (written?: Written) =>
      contents.rows.find(
        (row) => row.id == this.id && row.version == written?.version,
      );
    if (next && !find(next)) {
      // The query may have overtaken the requests.
      await Promise.all([this.#life!, ...next.holds].map((one) => one.granted));
      contents = parse(this.#name, await this.#locks.query());
    }
    if (this.#isClosed) {
      return;
    }
    if (next && !contents.alive.has(this.id)) {
      return owner.broken();
    }
    const own = find(next);
    const wasEvicted = !own || !find(last);
    this.#keepOnly(own && next);
    if (own && next != last && (wasEvicted || next!.text != last!.text)) {
      this.post({ changed: true, version: own.version });
    }
    this.#take(contents);
    if (this.outsiders.read(contents.alive, beganAt)) {
      this.post({ isSplit: true });
      checkLockManager();
    }
    const until = own ? next!.at + next!.rightMs : 0;
    owner.decide({ own, until, wasEvicted });
    const decided = owner.entry();
    if (decided && this.#isDue(decided)) {
      void this.sync();
    }
  }

  #keepOnly(written?: Written): void {
    this.#written = written;
    for (const hold of this.#holds) {
      if (!written?.holds.includes(hold)) {
        this.#holds.delete(hold);
        hold.release();
      }
    }
  }

  #take(contents: Contents): void {
    const { alive, wills, rows } = (this.#contents = contents);
    const now = performance.now();
    const newest = new Map<string, Row>();
    for (const row of rows) {
      this.#owner.epochs.learn(row.highest);
      if (row.id != this.id && !this.#departed.has(row.id)) {
        this.#see(row.id, row.version);
        newest.set(row.id, row);
      }
    }
    this.others = [...newest.keys()].sort().map((id) => newest.get(id)!);
    this.#awaited.forEach((due, id) => due < now && this.#awaited.delete(id));
    for (const id of [...this.#seen.keys(), ...this.#departed]) {
      if (!alive.has(id)) {
        const will = this.#watches.get(id)?.will?.state;
        if (will == "stolen" || (will == "held" && !wills.has(id))) {
          this.#awaited.set(id, now + STATE_WAIT_MS);
        }
        this.#unwatch(id);
        this.#seen.delete(id);
        this.#departed.delete(id);
      }
    }
    // If all tabs watched each other, each query would list n² requests.
    const neighbour =
      this.others.find(({ id }) => id > this.id) ?? this.others[0];
    this.others
      .filter((row) => row == neighbour || hasClaim(row))
      .forEach((row) => this.#watch(row));
    if (this.#locks.outlastCrashes) {
      this.#removeCrashedHolders();
    }
  }

  /** Without a rival to evict it, such a tab would still be shown as the holder. */
  #removeCrashedHolders(): void {
    let nextMs = Infinity;
    for (const row of this.others.filter(hasClaim)) {
      const leftMs = this.expiryOf(row) + CRASHED_MS - performance.now();
      if (leftMs > 0) {
        nextMs = Math.min(nextMs, Math.ceil(leftMs));
      } else {
        this.#breakRows(row.id);
      }
    }
    clearTimeout(this.#crashTimer);
    if (nextMs < Infinity) {
      this.#crashTimer = setTimeout(() => void this.sync(), nextMs);
    }
  }

  #watch(row: Row): void {
    const { id } = row;
    let watch = this.#watches.get(id);
    if (!watch) {
      watch = { life: this.#hold(`life ${id}`, "shared") };
      this.#watches.set(id, watch);
      const ended = () => {
        if (this.others.some((other) => other.id == id && !hasClaim(other))) {
          this.post({ changed: true });
        }
        this.#ended(id);
      };
      watch.life.granted.then(ended, () => undefined);
    }
    if (this.#life && hasClaim(row)) {
      watch.will ??= this.#hold(`will ${id}`, "shared");
    }
  }

  #unwatch(id: string): void {
    const watch = this.#watches.get(id);
    this.#watches.delete(id);
    watch?.life.release();
    watch?.will?.release();
  }
}
