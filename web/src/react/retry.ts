/* Waits for another token after the relay has refused one. A hook's token is
 * text that changes with a render, or a function whose result changes unseen. */

const FIRST_MS = 1_000;
const LONGEST_MS = 30_000;

/* Attempts with a function's token since a client was online. All clients share
 * the count, because a token with other claims gets a new client. */
let attempts = 0;

const pause = (times: number): number =>
  Math.min(FIRST_MS * 2 ** times, LONGEST_MS);

export function accepted(): void {
  attempts = 0;
}

/** The option `token`, without need of an argument. */
export type Giver = string | (() => Promise<string | null>) | undefined;

export interface Refused {
  /** The hooks' newest option. */
  token(): Giver;
  /** False: the relay has had that token. */
  isNew(token: string): boolean;
  attempt(token: string): void;
}

export class Retry {
  readonly #client: Refused;
  readonly #polls: boolean;
  #calls = 0;
  /** A render calls the function no earlier than this. */
  #earliest = performance.now() + pause(attempts);
  #due = Infinity;
  #timer?: ReturnType<typeof setTimeout>;
  #over = false;

  /** `polls`: it also calls a function without a render, with growing pauses. */
  constructor(client: Refused, polls: boolean) {
    this.#client = client;
    this.#polls = polls;
  }

  /** A hook has rendered, perhaps with another token. */
  look(): void {
    const token = this.#client.token();
    if (typeof token == "function") {
      this.#callAt(this.#earliest);
    } else {
      this.#offer(token);
    }
  }

  end(): void {
    this.#over = true;
    clearTimeout(this.#timer);
  }

  #offer(token: unknown): boolean {
    const isNew =
      !this.#over &&
      typeof token == "string" &&
      !!token &&
      this.#client.isNew(token);
    if (isNew) {
      this.#client.attempt(token);
    }
    return isNew;
  }

  #callAt(time: number): void {
    if (!this.#over && time < this.#due) {
      clearTimeout(this.#timer);
      this.#due = time;
      this.#timer = setTimeout(
        () => void this.#call(),
        time - performance.now(),
      );
    }
  }

  async #call(): Promise<void> {
    const given = this.#client.token();
    this.#due = Infinity;
    this.#earliest = performance.now() + FIRST_MS;
    if (this.#polls) {
      // Before the call, which may never end.
      this.#callAt(performance.now() + pause(++this.#calls));
    }
    let token;
    try {
      token = typeof given == "function" ? await given() : given;
    } catch {
      return; // the login isn't ready yet
    }
    if (this.#offer(token)) {
      this.#earliest = performance.now() + pause(++attempts);
    }
  }
}
