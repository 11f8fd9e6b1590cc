/* Answers to the relay's pings. Tabs answer within a few ms of each other, so
 * their answers share a frame. The relay reports how many of these frames it
 * has counted; the tabs' right to lead starts from those. */
const GATHER_MS = 10;

export interface Echo {
  seq: number;
  tabs: number[];
}

export class Echoes {
  readonly #send: (echo: Echo) => boolean;
  #seq = 0;
  #alive: number[] = [];
  /** All tabs that have answered this ping. */
  readonly #answered = new Set<number>();
  #timer?: ReturnType<typeof setTimeout>;
  #sent: Echo[] = [];
  #counted = 0;

  constructor(send: (echo: Echo) => boolean) {
    this.#send = send;
  }

  /** A ping came. */
  ping(seq: number): void {
    this.#seq = seq;
    this.#alive = []; // they will answer this one
    this.#answered.clear();
  }

  /**
   * A tab has answered; `all` is the number of tabs asked. A contender's answer
   * waits for that of its `page`, so that roles cost no further frames.
   */
  answer(tab: number, seq: number, all: number, page = tab): void {
    if (seq != this.#seq) {
      return; // it will answer the newer one
    }
    this.#alive.push(tab);
    if (!this.#answered.add(tab).has(page)) {
      return;
    }
    clearTimeout(this.#timer);
    if (this.#alive.length < all) {
      this.#timer = setTimeout(() => this.#flush(seq), GATHER_MS);
    } else {
      this.#flush(seq);
    }
  }

  #flush(seq: number): void {
    const echo = { seq, tabs: this.#alive };
    this.#alive = [];
    if (seq == this.#seq && this.#send(echo)) {
      this.#sent.push(echo);
    }
  }

  /** The relay has counted this many; returns the ones that are new. */
  count(echoes: number): Echo[] {
    const news = this.#sent.splice(0, Math.max(echoes - this.#counted, 0));
    this.#counted += news.length;
    return news;
  }

  /** A new connection starts counting from 0. */
  reset(): void {
    clearTimeout(this.#timer);
    this.#alive = [];
    this.#sent = [];
    this.#seq = this.#counted = 0;
  }
}
