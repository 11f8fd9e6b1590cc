/* At most N at once, for lead() with `slots`. Each slot is a scope of its
 * own, and the page has a contender for each: a Tab that reaches the host
 * through the page's tab. While one contender leads, the others are closed. */
import type { Run } from "./job.js";
import type { Link, Receive } from "../tab/link.js";
import type { Core } from "../tab/core.js";
import { failure } from "../errors.js";
import type { Term } from "../types.js";
import { INVALID, FEATURE_SLOTS, UNSUPPORTED } from "../wire/wire.js";

/* A relay takes so many contenders on one connection. */
const SLOTS_MAX = 256;
/* A function that failed is retried in its slot. Winning another slot meanwhile
 * would cut its pauses short. */
const FAILED_MS = 30_000;

let contenders = 0;

/** A contender's way to the host. `refused`: the relay knows no slots. */
function through(core: Core, receive: Receive, refused: () => void): Link {
  const contender = ++contenders;
  const close = core.events.add(
    "host",
    ({ rollCall, contender: to, inner }) => {
      const state = to == contender && inner!.frame?.state;
      if (state && state.session && !state.slot) {
        refused();
      } else if (rollCall) {
        receive({ rollCall }); // a new host knows only the page's tab
      } else if (to == contender && !inner!.rollCall) {
        receive(inner!);
      }
    },
  );
  queueMicrotask(() => receive({ rollCall: true }));
  return {
    get transport() {
      return core.transport;
    },
    post: (inner) => core.post({ contender, inner }),
    close,
  };
}

export class Pool {
  readonly #core: Core;
  readonly #name: string;
  readonly #run: Run;
  readonly #contenders: (Core | undefined)[];
  #holder?: Core;
  #refill?: ReturnType<typeof setTimeout>;
  #over = false;

  constructor(core: Core, name: string, run: Run, slots: number) {
    if (!name || !Number.isInteger(slots) || slots < 1 || slots > SLOTS_MAX) {
      const text = `lead() needs a name and 1 to ${SLOTS_MAX} slots, not "${name}" and ${slots}`;
      throw failure(INVALID, text);
    }
    this.#core = core;
    this.#name = name;
    this.#run = run;
    this.#contenders = Array.from({ length: slots });
  }

  /**
   * Contends for every slot, unless it holds one. A new contender would make
   * the host connect again after the relay has closed it for good.
   */
  fill(): void {
    const { session, status } = this.#core;
    if (this.#over || this.#holder || !session || status.state == "closed") {
      return;
    }
    if (!(this.#core.features & FEATURE_SLOTS)) {
      this.#refuse();
      return;
    }
    this.#contenders.forEach((contender, slot, all) => {
      all[slot] = contender ?? this.#contend(slot);
    });
  }

  #refuse(): void {
    if (!this.#over) {
      this.end();
      this.#core.failed(failure(UNSUPPORTED, "slots need a newer relay"));
    }
  }

  #contend(slot: number): Core {
    const core = this.#core;
    const contender = core.newTab(
      { ...core.options, queue: "memory", signal: undefined, features: [] },
      {
        slot: `${this.#name}/${slot}`,
        connect: (_, receive) => through(core, receive, () => this.#refuse()),
      },
    );
    contender.lead("device", (term) => this.#lead(contender, slot, term));
    contender.start().catch((error) => core.failed(error));
    return contender;
  }

  async #lead(contender: Core, slot: number, term: Term): Promise<void> {
    let pause = 0;
    clearTimeout(this.#refill);
    this.#holder = contender;
    this.#close(contender);
    term.signal.addEventListener("abort", () => {
      this.#holder = undefined;
      if (this.#contenders[slot] == contender) {
        this.#refill = setTimeout(() => this.fill(), pause);
      }
    });
    try {
      await this.#run(Object.assign(term, { scope: this.#name, slot }));
    } catch (error) {
      pause = FAILED_MS;
      throw error;
    }
  }

  /** A goodbye passes a slot on with its state, and has no cooldown. */
  #close(except?: Core): void {
    this.#contenders.forEach((contender, slot, all) => {
      if (contender != except) {
        all[slot] = undefined;
        contender?.closeNow();
      }
    });
  }

  /** The page closes or freezes. Its next session fills the pool again. */
  leave(): void {
    clearTimeout(this.#refill);
    this.#close();
  }

  end(): void {
    this.#over = true;
    this.leave();
  }
}
