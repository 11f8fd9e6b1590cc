/* The server's API. `S` is the app's type of socket, and `To` what its io.to()
 * returns, so that typed events stay typed. */

/**
 * The built-in elections, which tabs join with lead("device") or lead("user").
 */
export type Scope = "device" | "user";

/** The election that a user's tabs join with lead(role). */
export interface Role {
  role: string;
}

/**
 * Selects the leader of a named role, or of lead("user") if `role` is omitted.
 * Add `device` for an election among the tabs of one device.
 */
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
  /**
   * A relay URL, such as "ws://relay:7401". With a list, sockets are spread
   * over the relays and fail over between them.
   */
  relay: string | string[];
  /**
   * Returns the socket's logged-in user. A socket without a user can't take
   * part in elections.
   */
  user(socket: S): User | Promise<User>;
  /** The content of the relays' `secret-file`, used to sign tokens. */
  secret?: string;
  /**
   * The Baton namespace for tokens signed with `secret`. You can omit it if the
   * relays have the `namespace` setting.
   */
  namespace?: string;
  /**
   * Returns a user's token, as an alternative to `secret`. The token never
   * reaches the browser.
   */
  token?(user: string, socket: S): string | Promise<string>;
  /** Returns the browser's IP address. Default: `socket.handshake.address`. */
  address?(socket: S): string | undefined;
  /**
   * Called when a relay is unreachable or one of your functions throws. The
   * browser retries by itself. By default, the console shows at most one error
   * every ten seconds.
   */
  onError?(error: unknown): void;
}

export interface Term {
  readonly epoch: number;
  readonly device: string;
  /** The remaining lease time in milliseconds, at the time of the call. */
  readonly right: number;
}

export interface Baton<S, To> {
  /**
   * Returns the socket's term if it is the leader, and `undefined` otherwise.
   * The socket must be connected to this server instance.
   */
  leads(socket: S, scope?: Scope | Role): Term | undefined;
  /**
   * Like io.to(), but addresses the user's leading tab, on any server instance.
   */
  toLeader(user: string | number, of?: string | Address): To;
  /**
   * Creates a middleware for socket.use(). It accepts these events only if the
   * socket is the leader, and the event's first argument is its current epoch.
   */
  fence(
    socket: S,
    events: string | string[],
    scope?: Scope | Role,
  ): (event: unknown[], next: (error?: Error) => void) => void;
}
