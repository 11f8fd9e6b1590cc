/* The clients behind useBaton(). Hooks with the same key share one, as long as
 * their tokens are one user's. */
import type { connect } from "../client.js";
import { claimsOf } from "../storage/claims.js";
import { accepted, Retry, type Giver } from "./retry.js";
import type { Session } from "../tab/session.js";
import type {
  Baton,
  BatonError,
  DeviceKey,
  Options,
  Status,
} from "../types.js";

/* StrictMode, a hot reload and a new route unmount and then mount again. The
 * client stays that long, and with it the tab's session. */
export const LINGER_MS = 500;
/** In a key, in place of the URL: a client for this browser only. */
export const NO_RELAY = true;
/* enum CloseCode */
const CLOSE_TOKEN = 4101;
const FORBIDDEN = 4201;
const TOO_LARGE = 4204;

/** connect() of either entry. The local one rejects a URL. */
export type Connect = typeof connect;

/** A hook, for as long as its key and its token's user stay the same. */
export interface Mount {
  connect: Connect;
  options: Options;
  client?: Client;
}

interface Hook {
  /** Shows the result of the client's newest connect(). */
  onClient: (client: Client) => void;
  /** Makes it choose a client again. */
  again: () => void;
}

const clients = new Map<string, Client>();

/** For each write that waits for a client: the mounts that were left since. */
const waits = new Set<Set<Pick<Mount, "client">>>();

const tokenOf = async (
  { token = "" }: Options,
  deviceKey?: DeviceKey,
): Promise<string | null> =>
  typeof token == "string" ? token : token(deviceKey!);

export class Client {
  connected: Promise<Baton>;
  baton?: Baton;
  /** The mounted hooks. */
  readonly mounts = new Map<Mount, Hook>();
  /** Set while the relay refuses its tokens. */
  retry?: Retry;
  /** Of its first token; "": it has had none. */
  claims = "";
  /** Ends when its current call for a token has. */
  asking?: Promise<unknown>;
  /** With that option, `token` can be called only once the library has. */
  deviceKey?: DeviceKey;
  readonly #key: string;
  readonly #first: Mount;
  #changed = false; // the last token had other claims
  #last = ""; // token
  #state: Status["state"] = "closed";
  #over = false; // no hook will get it any more
  #holds = 0;
  #timer?: ReturnType<typeof setTimeout>;

  constructor(key: string, first: Mount) {
    const { token } = first.options;
    this.#key = key;
    this.#first = first;
    this.claims = typeof token == "string" ? claimsOf(token) : "";
    this.connected = this.#connect();
  }

  /** `spare`: the token for the first attempt. */
  #connect(spare?: string): Promise<Baton> {
    const [url] = JSON.parse(this.#key) as [
      string | string[] | typeof NO_RELAY,
    ];
    const connected =
      url === NO_RELAY
        ? this.#first.connect(this.#first.options)
        : this.#connectTo(url, spare);
    connected.then(
      (baton) => {
        this.baton = baton;
        baton.on("status", (status) => this.#follow(status));
      },
      ({ code, status }: BatonError) => {
        // Another token may have the permissions, or be short enough.
        const forToken =
          code == CLOSE_TOKEN ||
          code == TOO_LARGE ||
          (!code && status == "NOT_ALLOWED") ||
          (code == FORBIDDEN && !this.#changed);
        return forToken ? this.#awaitToken() : this.#end(code);
      },
    );
    return connected;
  }

  #connectTo(url: string | string[], spare?: string): Promise<Baton> {
    let asked: ((end?: unknown) => void) | undefined;
    if (this.#first.options.deviceKey) {
      this.asking = new Promise((resolve) => (asked = resolve));
    }
    const connected = this.#first.connect(url, {
      ...this.#first.options,
      token: (deviceKey: DeviceKey) => {
        const options = spare ? { token: spare } : this.#options;
        spare = undefined;
        this.deviceKey = deviceKey;
        const token = this.#token(options);
        asked?.(this.asking);
        return token;
      },
    });
    connected.catch(() => asked?.());
    return connected;
  }

  /** Of the hook that gives the tokens. */
  get #options(): Options {
    const mounts = [...this.mounts.keys()];
    return (mounts.find((one) => one.options.token) ?? this.#first).options;
  }

  #token(options: Options): Promise<string | null> {
    const asked = tokenOf(options, this.deviceKey).then((token) => {
      const claims = claimsOf(token ?? "");
      this.claims ||= claims;
      this.#changed = claims != this.claims;
      this.#last = token ?? "";
      return token;
    });
    this.asking = options.token ? asked.catch(() => undefined) : undefined;
    return asked;
  }

  #follow({ state, code }: Status): void {
    this.#state = state;
    if (state == "online") {
      accepted();
      this.#endRetry();
    } else if (code == CLOSE_TOKEN) {
      this.#awaitToken();
    } else if (state == "closed" && (code == FORBIDDEN || !code)) {
      // Without a code, the user has signed out.
      this.#end(code);
    }
  }

  #awaitToken(): void {
    if (!this.#over) {
      this.retry ??= new Retry(
        {
          token: () => this.#hopeful(),
          isNew: (token) => token != this.#last,
          attempt: (token) => this.#attempt(token),
        },
        !this.baton, // a connected client asks for tokens by itself
      );
      this.retry.look();
    }
  }

  /** The hooks' token, unless the client is about to ask for it anyway. */
  #hopeful(): Giver {
    const options = this.#options;
    const { token } = options;
    const waits =
      this.#state == "closed" ||
      (this.#state == "offline" && typeof token == "string");
    const given =
      typeof token == "function"
        ? () => tokenOf(options, this.deviceKey)
        : token;
    return waits ? given : undefined;
  }

  #endRetry(): void {
    this.retry?.end();
    this.retry = undefined;
  }

  #attempt(token: string): void {
    this.#last = token;
    if (this.baton) {
      (this.baton as unknown as Session).wakeNow();
    } else if (this.claims && claimsOf(token) != this.claims) {
      // Writes that wait for this client mustn't go to another user.
      this.#forget();
      this.dismiss(() => true);
    } else {
      this.reconnect(token);
    }
  }

  /** Calls connect() again, after it has failed for its tokens. */
  reconnect(token?: string): void {
    this.#endRetry();
    this.connected = this.#connect(token);
    this.mounts.forEach((hook) => hook.onClient(this));
  }

  /** After another user's token, the hooks go on with a client for that user. */
  #end(code?: number): void {
    this.#forget();
    if (code == FORBIDDEN && this.#changed) {
      this.dismiss(() => true);
    }
  }

  #forget(): void {
    this.#over = true;
    this.#endRetry();
    if (clients.get(this.#key) == this) {
      clients.delete(this.#key);
    }
  }

  dismiss(chosen: (mount: Mount) => boolean): void {
    for (const [mount, { again }] of this.mounts) {
      if (chosen(mount)) {
        waits.forEach((left) => left.add({ client: this }));
        again();
      }
    }
  }

  /** Keeps the client open until the returned function is called. */
  hold(): () => void {
    clearTimeout(this.#timer);
    this.#holds++;
    return () => {
      if (!--this.#holds) {
        this.#timer = setTimeout(() => {
          this.#forget();
          this.connected.then((baton) => baton.close()).catch(() => undefined);
        }, LINGER_MS);
      }
    };
  }
}

/** False if the mount's token is another user's. May take a call of `token`. */
function suits(client: Client, mount: Mount): boolean | Promise<boolean> {
  const { token } = mount.options;
  const agree = (own: string) => !own || own == (client.claims || own);
  if (!token || mount.client == client || !(client.claims || client.asking)) {
    return true;
  }
  if (typeof token == "string" && client.claims) {
    return agree(claimsOf(token));
  }
  const ask = () => tokenOf(mount.options, client.deviceKey);
  const asked = mount.options.deviceKey
    ? Promise.resolve(client.asking).then(ask)
    : ask();
  return Promise.all([asked, client.asking]).then(
    ([own]) => agree(claimsOf(own ?? "")),
    () => true, // as a hook without a token
  );
}

/**
 * Calls `onClient` with the hook's client, and `again` if the hook needs another
 * one. Returns a function that ends its use.
 */
export function share(
  key: string,
  mount: Mount,
  onClient: (client: Client) => void,
  again: () => void,
): () => void {
  let mounted = true;
  let release: (() => void) | undefined;
  const sit = (client: Client) => {
    const last = release;
    release = client.hold();
    last?.();
    mount.client = client;
    client.mounts.set(mount, { onClient, again });
    if (client.retry && !client.baton) {
      client.reconnect();
    } else {
      onClient(client);
      client.retry?.look();
    }
  };
  const choose = () => {
    const known = clients.get(key);
    const decide = (suitable: boolean) => {
      if (clients.get(key) != known) {
        choose();
      } else if (suitable) {
        sit(known!);
      } else {
        const client = new Client(key, mount);
        clients.set(key, client);
        sit(client);
        // Hooks without a token follow the newest user.
        known?.dismiss(({ options }) => !options.token);
      }
    };
    const suitable = !!known && suits(known, mount);
    if (typeof suitable == "boolean") {
      decide(suitable);
    } else {
      release?.();
      release = known!.hold();
      void suitable.then((answer) => mounted && decide(answer));
    }
  };
  waits.forEach((left) => left.delete(mount));
  choose();
  return () => {
    mounted = false;
    waits.forEach((left) => left.add(mount));
    mount.client?.mounts.delete(mount);
    release?.();
  };
}

/**
 * For a write without a client yet. Its hook doesn't know which one it waits
 * for, so no hook may give up another client meanwhile. The returned function
 * ends the wait, and says whether the write may go to that client.
 */
export function beginWait(): (baton: Baton) => boolean {
  const left = new Set<Pick<Mount, "client">>();
  waits.add(left);
  return (baton) => {
    waits.delete(left);
    return [...left].every(({ client }) => client?.baton == baton);
  };
}
