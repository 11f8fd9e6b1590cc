/* The addresses of relays, in Node.js. @baton/server has a copy of this file, so
 * it imports nothing of this folder. */
import dns, { type LookupAddress } from "node:dns";
import { isIP, type LookupFunction } from "node:net";

/** A connection waits this long for a look-up, if an earlier one has addresses. */
const FRESH_MS = 250;

/**
 * Resolves one URL's host. A look-up outlives the attempt that began it, because
 * a silent name server delays it by seconds. Only one runs at a time, because it
 * can't be cancelled, and takes one of Node.js's few threads.
 */
export class Resolver {
  readonly #host: string;
  #known: LookupAddress[] = [];
  /** The latest failure is last. */
  #failed: string[] = [];
  #wasLate = false;
  #running?: {
    ended: Promise<Error | null>;
    late: Promise<null>;
  };

  constructor(url: string) {
    this.#host = new URL(url).hostname.replace(/^\[|\]$/g, "");
  }

  /** The name has addresses, but its last look-up was slow. */
  get slow(): boolean {
    return this.#known.length > 0 && this.#wasLate;
  }

  /** The address at which a new connection begins. */
  get first(): string | undefined {
    return this.#ordered().at(0)?.address;
  }

  /** For net.connect(), which takes the next address after 250 ms of silence. */
  readonly lookup: LookupFunction = (host, options, done) => {
    if (host != this.#host || options.family || !options.all) {
      return dns.lookup(host, options, done); // for an app's own agent
    }
    void this.ready().then((error) => done(error, this.#ordered()));
  };

  /** Looks the name up. Returns the error if no addresses are known then. */
  async ready(): Promise<Error | null> {
    const { ended, late } = this.#refresh();
    const error = await Promise.race(
      this.#known.length ? [ended, late] : [ended],
    );
    return this.#known.length ? null : error;
  }

  /** Begins a look-up for a later connection. */
  prefetch(): void {
    if (!isIP(this.#host)) {
      this.#refresh();
    }
  }

  /** New connections try this address last. */
  avoid(address = this.first): void {
    const stays = (one: string) =>
      one != address && this.#known.some((known) => known.address == one);
    if (address) {
      this.#failed = [...this.#failed.filter(stays), address];
    }
  }

  #ordered(): LookupAddress[] {
    const rank = ({ address }: LookupAddress) => this.#failed.indexOf(address);
    return [...this.#known].sort((a, b) => rank(a) - rank(b));
  }

  #refresh() {
    if (this.#running) {
      return this.#running;
    }
    let isLate = false;
    let timer: NodeJS.Timeout;
    const late = new Promise<null>((resolve) => {
      timer = setTimeout(() => {
        this.#wasLate = isLate = true;
        resolve(null);
      }, FRESH_MS);
    });
    const ended = this.#resolve().finally(() => {
      clearTimeout(timer);
      this.#wasLate = isLate;
      this.#running = undefined;
    });
    return (this.#running = { ended, late });
  }

  #resolve(): Promise<Error | null> {
    // As net.connect() asks.
    const hints = process.platform == "win32" ? 0 : dns.ADDRCONFIG;
    return new Promise((resolve) =>
      dns.lookup(this.#host, { all: true, hints }, (error, found) => {
        // The addresses of a deleted name may be a stranger's by now.
        if (!error || error.code == "ENOTFOUND") {
          this.#known = error ? [] : found;
        }
        resolve(error);
      }),
    );
  }
}
