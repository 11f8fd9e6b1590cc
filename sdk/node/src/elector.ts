import { Backoff } from "./backoff.js";
import { TermEnded } from "./errors.js";
import { describeScope, fieldOf, type Group } from "./group.js";
import { runTerm } from "./lead.js";
import type { Relays } from "./relays.js";
import { checkTimes } from "./session.js";
import { type HeldTerm, isEndOf } from "./term.js";
import type { Elector, ElectorOptions, Term } from "./types.js";

/** Calls `lead` again and again, from `start` to `stop`. */
export class BackgroundElector implements Elector {
  readonly #relays: Relays;
  readonly #group: Group;
  readonly #options: ElectorOptions;
  /** Only from `start` to `stop`. */
  #stopping?: AbortController;
  #stopped = Promise.resolve();
  #term?: Term;
  readonly #onAbort = () => void this.stop();

  constructor(relays: Relays, group: Group, options: ElectorOptions) {
    checkTimes(options);
    this.#relays = relays;
    this.#group = group;
    this.#options = options;
  }

  get term(): Term | undefined {
    return this.#term?.right() ? this.#term : undefined;
  }

  get isLeader(): boolean {
    return this.term != undefined;
  }

  start(): this {
    if (!this.#stopping && !this.#options.signal?.aborted) {
      const { signal } = (this.#stopping = new AbortController());
      this.#options.signal?.addEventListener("abort", this.#onAbort);
      this.#stopped = this.#stopped.then(() => this.#contend(signal));
    }
    return this;
  }

  stop(): Promise<void> {
    const [stopping, stopped] = [this.#stopping, this.#stopped];
    this.#stopping = undefined;
    this.#options.signal?.removeEventListener("abort", this.#onAbort);
    stopping?.abort(new TermEnded("stopped"));
    return stopped;
  }

  async #contend(signal: AbortSignal): Promise<void> {
    const { value, onElected, onLost, ...options } = this.#options;
    const work = async (term: HeldTerm) => {
      if (value != undefined) {
        await this.#publish(term, value);
      }
      await this.#serve(term, { onElected, onLost });
    };
    const job = { ...options, ...fieldOf(this.#group), signal };
    const backoff = new Backoff();
    while (!signal.aborted) {
      try {
        await runTerm(this.#relays, job, work);
      } catch (error) {
        if (error !== signal.reason) {
          this.#relays.reportFailure(
            `the elector of ${describeScope(job)}`,
            error,
          );
          backoff.failed();
          await backoff.pause(signal);
        }
      }
    }
  }

  /** A leader without its value is better than none, so retries run in the background. */
  async #publish(term: HeldTerm, value: unknown): Promise<void> {
    const { signal } = term;
    const tried = Promise.withResolvers<void>();
    const keepTrying = async () => {
      const backoff = new Backoff();
      // A value that the callbacks have published meanwhile must stay.
      for (let ours = 0; !signal.aborted && term.publications == ours; ours++) {
        try {
          return await term.publish(value, { signal });
        } catch (error) {
          if (backoff.failed() == 1 && !signal.aborted) {
            const what = `publishing the value of ${describeScope(term.fence)}`;
            this.#relays.reportFailure(what, error);
          }
          tried.resolve();
          await backoff.pause(signal);
        }
      }
    };
    await Promise.race([keepTrying(), tried.promise]);
  }

  /** Returns when the term has ended and both callbacks have settled. */
  async #serve(term: HeldTerm, { onElected, onLost }: ElectorOptions) {
    const { signal } = term;
    if (signal.aborted) {
      return;
    }
    const errors: unknown[] = [];
    const call = async (callback: () => unknown) => {
      try {
        await callback();
      } catch (error) {
        if (!isEndOf(term, error)) {
          errors.push(error);
          term.noteFailure();
          term.end(new TermEnded("closed"));
        }
      }
    };
    // The listener calls at once, because an exiting process runs no promises.
    const lost = new Promise((resolve) =>
      signal.addEventListener("abort", () =>
        resolve(call(() => onLost?.(signal.reason.reason, term))),
      ),
    );
    this.#term = term;
    await Promise.all([call(() => onElected?.(term)), lost]);
    if (errors.length) {
      throw errors.length > 1 ? new AggregateError(errors) : errors[0];
    }
  }
}
