/* Lets a steady flow of kept messages pass without a transaction for each.
 *
 * Storage must know of a message before a listener gets it (inbox.ts). So during
 * such a flow, a checkpoint reserves the next sequences of each active writer.
 * They are in doubt for any page that loads it. The tab stores one checkpoint in
 * each period, and an exact one when the flow or the page ends. */
import type { Received } from "../host/protocol.js";

/** Writers, each with its last reserved sequence. */
export type Reserved = [number, number][];

/** A writer's sequences. */
interface Progress {
  /** The last one before this period. */
  before: number;
  last: number;
  wanted: number;
}

const PERIOD_MS = 250;
/* A flow is steady after so many periods in a row, each with so many messages. */
const STEADY_PERIODS = 4;
const STEADY_MESSAGES = 5;
/* A writer gets twice the sequences that it has used in this period, and these. */
const SPARE = 4;
/* Long enough for a page to load again. */
const RELOAD_MS = 30_000;
const WRITERS_MAX = 64;
const INHERITED_MAX = 4 * WRITERS_MAX;

const has = (all: Map<number, number>, { writer, sequence }: Received) =>
  sequence <= (all.get(writer) ?? -1);

export class Reservations {
  readonly #onChange: () => void;
  /** Other pages' reservations that this tab hasn't passed. */
  #inherited = new Map<number, number>();
  readonly #writers = new Map<number, Progress>();
  /** Both the stored checkpoint and a running save have these. */
  #stored = new Map<number, number>();
  #messages = 0;
  #periods = 0;
  #tabs = 1;
  #exactUntil = 0;
  #timer?: ReturnType<typeof setTimeout>;

  /** `onChange` asks for a save. */
  constructor(onChange: () => void) {
    this.#onChange = onChange;
  }

  get isSteady(): boolean {
    return this.#periods >= STEADY_PERIODS;
  }

  /**
   * A further tab of the device finds a lagging checkpoint, and gets a gap. If its
   * app then reloads, it needs an exact one, or it would reload for ever.
   */
  countTabs(tabs: number): void {
    if (tabs > this.#tabs) {
      this.#exactUntil = performance.now() + RELOAD_MS;
    }
    this.#tabs = tabs;
  }

  inherit(reserved: Reserved): void {
    // The highest sequence of a writer goes last, and wins.
    this.#inherited = new Map(
      reserved.slice(-INHERITED_MAX).sort((a, b) => a[1] - b[1]),
    );
  }

  /** True if listeners may get the message now. */
  covers(delivery: Received): boolean {
    return !delivery.local && has(this.#stored, delivery);
  }

  /** Listeners get this message. True: another page's may have got it, too. */
  use(delivery: Received): boolean {
    const { writer, sequence, local } = delivery;
    const isInDoubt = has(this.#inherited, delivery);
    if (writer && !local) {
      if (sequence >= this.#inherited.get(writer)!) {
        this.#inherited.delete(writer);
      }
      const { before = sequence - 1, wanted = 0 } =
        this.#writers.get(writer) ?? {};
      this.#writers.set(writer, {
        before,
        last: sequence,
        wanted: Math.max(wanted, sequence + 2 * (sequence - before) + SPARE),
      });
      this.#messages++;
      this.#timer ??= setTimeout(() => this.#endPeriod(), PERIOD_MS);
    }
    return isInDoubt;
  }

  #endPeriod(): void {
    const wasSteady = this.isSteady;
    this.#writers.forEach((one, writer) => {
      if (one.before == one.last) {
        this.#writers.delete(writer);
      }
      one.before = one.last;
    });
    if (
      this.#messages < STEADY_MESSAGES ||
      performance.now() < this.#exactUntil
    ) {
      this.end();
    } else {
      this.#periods++;
      this.#messages = 0;
      this.#timer = setTimeout(() => this.#endPeriod(), PERIOD_MS);
    }
    if (wasSteady) {
      this.#onChange();
    }
  }

  /** The next checkpoint reserves nothing for this tab. */
  end(): void {
    clearTimeout(this.#timer);
    this.#timer = undefined;
    this.#periods = this.#messages = 0;
    this.#stored = new Map();
  }

  /** Returns the list for a checkpoint, and a function to call after its commit. */
  prepare(): [Reserved, () => void] {
    const active = [...this.#writers].slice(0, this.isSteady ? WRITERS_MAX : 0);
    const own = new Map(active.map(([writer, { wanted }]) => [writer, wanted]));
    const stored = (this.#stored = new Map(
      [...this.#stored].filter(([writer, last]) => last <= own.get(writer)!),
    ));
    return [
      [...this.#inherited, ...own],
      () => own.forEach((last, writer) => stored.set(writer, last)),
    ];
  }
}
