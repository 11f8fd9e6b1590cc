/* Looks up the relays' names in Node.js, which caches none and runs only two
 * look-ups at once. With a slow name server, attempts to connect would queue
 * them faster than they end. So attempts share a look-up, and take the last
 * known addresses while it lasts. */
import dns, { type LookupAddress } from "node:dns";
import { request as plain } from "node:http";
import { request as secure } from "node:https";
import type { LookupFunction } from "node:net";

const SLOW_MS = 500;

class Name {
  /** The name has addresses, but its last look-up was slow. */
  slow = false;
  readonly #host: string;
  #known?: LookupAddress[];
  #pending?: Promise<LookupAddress[]>;

  constructor(host: string) {
    this.#host = host;
  }

  addresses(): Promise<LookupAddress[]> {
    return (this.#pending ??= new Promise((resolve, reject) => {
      let late = false;
      const timer = setTimeout(() => {
        late = true;
        if (this.#known) {
          this.slow = true;
          resolve(this.#known);
        }
      }, SLOW_MS);
      // These are the options of net.connect().
      const options = { all: true, hints: dns.ADDRCONFIG } as const;
      dns.lookup(this.#host, options, (error, found) => {
        clearTimeout(timer);
        this.#pending = undefined;
        this.#known = error ? undefined : found;
        this.slow = late && !error;
        if (error) {
          reject(error);
        } else {
          resolve(found);
        }
      });
    }));
  }
}

const names = new Map<string, Name>();

export function nameOf(host: string): Name {
  const name = names.get(host) ?? new Name(host);
  names.set(host, name);
  return name;
}

/** For the option of that name in node:http. */
export const lookup: LookupFunction = (host, { all }, done) =>
  void nameOf(host)
    .addresses()
    .then(
      (found) => done(null, all ? found : found[0].address, found[0].family),
      (error: Error) => done(error, []),
    );

/** The scout's request. fetch() can't take the addresses of a slow name. */
export async function fetchHead(url: string, init: RequestInit) {
  const { hostname, protocol } = new URL(url);
  const name = nameOf(hostname.replace(/^\[|]$/g, ""));
  // After an error, fetch() may still get there through a proxy.
  await name.addresses().catch(() => undefined);
  if (!name.slow) {
    return fetch(url, init);
  }
  const options = {
    method: "HEAD",
    signal: init.signal!,
    agent: false,
    lookup,
  };
  options.signal.throwIfAborted();
  return new Promise<{ status: number }>((resolve, reject) =>
    (protocol == "https:" ? secure : plain)(url, options, (answer) =>
      resolve({ status: answer.resume().statusCode! }),
    )
      .on("error", reject)
      .end(),
  );
}
