/* One function given to lead(). It gets a Term of its own in each term of the
 * tab. If it throws, it starts again after a growing pause. From the third
 * failure in a row, it rests during the pause, so that another tab can lead. */
import { isListener, toJson } from "../arguments.js";
import type { Lead } from "./lead.js";
import type { EndReason, Handler, Responder, Term } from "../types.js";

export type Run = (term: Term & Responder) => unknown;

const FIRST_MS = 250;
/* The longest pause. A function that ran for so long starts counting anew. */
const LONGEST_MS = 30_000;
const REST_FROM = 3;

/** Warns early, because nobody reads the console of a page that closes. */
function checkState({ owner }: Lead, state: unknown): void {
  try {
    toJson(owner, "term.state", state, true);
  } catch {
    // The hand-over reports a state that has no JSON.
  }
}

export class Job {
  readonly warm?: boolean;
  /** While the function runs or has returned, until its signal aborts. */
  term?: Term & Responder;
  /** Warm code hasn't called ready() yet. */
  prepares?: boolean;
  /** It doesn't count as work. */
  rests = false;
  done?: Promise<unknown>;
  readonly #lead: Lead;
  readonly #run: Run;
  #abort?: AbortController;
  #granted?: () => void;
  #failures = 0;
  #again?: ReturnType<typeof setTimeout>;

  constructor(lead: Lead, run: Run, warm?: boolean) {
    this.#lead = lead;
    this.#run = run;
    this.warm = warm;
  }

  /** Calls the function, or lets its warm code go on. */
  start(): void {
    const fresh = !this.term;
    const term = (this.term ??= this.#begin());
    if (this.#lead.leads) {
      this.#granted!();
    }
    if (fresh) {
      const begun = performance.now();
      this.done = (async () => this.#run(term))().catch((error: unknown) => {
        if (!term.signal.aborted) {
          this.#fail(error, performance.now() - begun);
        }
      });
    }
  }

  stop(why?: EndReason, error = AbortSignal.abort().reason as Error): void {
    this.term = this.prepares = undefined;
    this.#abort?.abort(Object.assign(error, { why: why || "unknown" }));
  }

  /** Stops for good. */
  end(): void {
    clearTimeout(this.#again);
    this.stop("idle");
  }

  #begin(): Term & Responder {
    const lead = this.#lead;
    const { signal } = (this.#abort = new AbortController());
    let shared: Lead["shared"] = {};
    let isChecked = false;
    const granted = new Promise<void>((resolve, reject) => {
      this.#granted = () => {
        this.prepares = false;
        term.epoch = lead.epoch;
        shared = lead.shared;
        resolve();
      };
      signal.addEventListener("abort", () => reject(signal.reason as Error));
    });
    granted.catch(() => undefined);
    const term = {
      scope: lead.scope,
      epoch: 0,
      signal,
      get state() {
        return shared.state;
      },
      set state(state) {
        if (!isChecked) {
          isChecked = true;
          checkState(lead, state);
        }
        shared.state = state;
        lead.owner.cipher?.prepare();
      },
      right() {
        const left = Math.min(lead.check(), lead.owner.certainMs ?? Infinity);
        return lead.leads && !signal.aborted ? left : 0;
      },
      ready: () => {
        if (!signal.aborted) {
          this.prepares = false;
          lead.answerOffer();
        }
        return granted;
      },
      respond(handler: Handler<never>) {
        const entry = { handler: handler as Handler };
        const off = () => void lead.handlers.delete(entry);
        if (isListener(lead.owner, "respond()", handler) && !signal.aborted) {
          lead.handlers.add(entry);
          signal.addEventListener("abort", off);
        }
        return off;
      },
    };
    this.prepares = true;
    return term;
  }

  #fail(error: unknown, ran_ms: number): void {
    const lead = this.#lead;
    const { owner } = lead;
    // Warm code starts again with the next offer or grant.
    if (lead.leads) {
      this.#failures = ran_ms > LONGEST_MS ? 1 : this.#failures + 1;
      this.rests = this.#failures >= REST_FROM;
      clearTimeout(this.#again);
      this.#again = setTimeout(
        () => {
          this.rests = false;
          owner.report();
          lead.check();
          if (lead.leads) {
            this.start();
          }
        },
        Math.min(FIRST_MS * 2 ** (this.#failures - 1), LONGEST_MS),
      );
    }
    this.stop("failed");
    owner.failed(error);
    if (this.rests) {
      owner.rested(lead.scope);
    }
  }
}
