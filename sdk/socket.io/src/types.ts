/* The server's API. `S` is the app's type of socket, and `To` what its io.to()
 * returns, so that typed events stay typed. */

/** As in a page's lead(). */
export type Scope = "device" | "user";

/** A named role of the user. */
export interface Role {
  role: string;
}

/** The holder of the user's baton or role, or with `device` of that device's. */
export interface Address extends Partial<Role> {
  device?: string;
}

type User = string | number | null | undefined;

/** A Socket.IO server, or one of its namespaces. */
export interface Io<S, To> {
  use(middleware: (socket: S, next: () => void) => void): unknown;
  to(room: string): To;
}

export interface Options<S> {
  /** Such as "ws://relay:7401". With several, sockets spread and fail over. */
  relay: string | string[];
  /** Names the socket's user by your login. Without one, it can't take part. */
  user(socket: S): User | Promise<User>;
  /** The text of the relays' `secret-file`, for signing tokens. */
  secret?: string;
  /** With `secret`: Baton's namespace, unless the relays have a `namespace`. */
  namespace?: string;
  /** Instead of `secret`: makes a user's token. It never reaches the page. */
  token?(user: string, socket: S): string | Promise<string>;
  /** The page's IP address. Default: `socket.handshake.address`. */
  address?(socket: S): string | undefined;
  /**
   * A relay wasn't reached, or one of your functions threw; the page retries.
   * Default: the console gets at most one error in ten seconds.
   */
  onError?(error: unknown): void;
}

export interface Term {
  readonly epoch: number;
  readonly device: string;
  /** How many ms the socket still led for certain when you asked. */
  readonly right: number;
}

export interface Baton<S, To> {
  /** The term of one of this instance's sockets, if it leads now. */
  leads(socket: S, scope?: Scope | Role): Term | undefined;
  /** Like io.to(): the user's leader, or a device's or role's, at any instance. */
  toLeader(user: string | number, of?: string | Address): To;
  /**
   * For socket.use(). Passes these events only if their first argument is the
   * epoch under which the socket leads now.
   */
  fence(
    socket: S,
    events: string | string[],
    scope?: Scope | Role,
  ): (event: unknown[], next: (error?: Error) => void) => void;
}
