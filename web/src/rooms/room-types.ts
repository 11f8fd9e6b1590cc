/* The API of baton.join(). docs/build/rooms.md explains it. */
import type {
  AnyTerm,
  Baton,
  Bytes,
  Device,
  Events,
  Leader,
  LeadOptions,
  Message,
  Options,
  RequestOptions,
  Responder,
  RoleOptions,
  RoleTerm,
  SendOptions,
  Stores,
  Term,
} from "../types.js";

/**
 * The options of join(). Without `encrypt`, the room uses the encryption keys
 * that you passed to connect().
 */
export type RoomOptions = Pick<Options, "encrypt" | "plainBackend">;

/** A user who is in the room, as reported by the room's "presence" event. */
export interface Member<Activity = string> {
  /** The user's name, as verified by the relay. */
  user: string;
  /** The presence of the user's most active device. */
  presence: "active" | "away" | "frozen";
  /** The user's devices that are in the room. */
  devices: MemberDevice<Activity>[];
}

/** A device of a room's member. Its name is valid only in this room. */
export type MemberDevice<Activity = string> = Pick<
  Device<Activity>,
  "device" | "presence" | "tabs" | "activity"
>;

/** A message or request that was received in a room. */
export interface RoomMessage<Data = unknown> extends Message<Data> {
  /**
   * The user who sent it, as verified by the relay. An empty string means that
   * your backend sent it.
   */
  user: string;
}

/** The current leader of a room, or of one of the room's roles. */
export interface RoomLeader extends Omit<Leader, "scope" | "per"> {
  /** The name of the role. Absent for the room's default leader. */
  scope?: string;
  /** The user whose tab leads, or an empty string if no tab leads. */
  user: string;
}

/** The events of room.on(), with the value that each listener receives. */
export interface RoomEvents<Data = unknown, Activity = string> extends Pick<
  Events,
  "gap" | "conflict" | "status" | "error"
> {
  /** The leader of the room, or of one of its roles, has changed. */
  leader: RoomLeader;
  /**
   * The room's members have changed. The list is sorted by user name, and
   * includes the current user.
   */
  presence: { members: Member<Activity>[] };
  /**
   * A message has arrived from another tab in the room, or from your backend.
   */
  message: RoomMessage<Data>;
}

/**
 * A single recipient in a room: the room's default "leader", the "backup" that
 * is next in line, the leader of a role, or a named device or tab.
 */
export type RoomTab =
  "leader" | "backup" | { device: string; tab?: string } | { role: string };

/**
 * The recipients of a message in a room: "all" other tabs, all tabs of one
 * `user`, the leader of a role, or a named device or tab.
 */
export type RoomTarget = RoomTab | "all" | { user: string };

/**
 * A room, as returned by join(). Its members are different users who share
 * leaders, messages, presence and state.
 */
export interface Room<Data = unknown, Activity = string> extends Pick<
  Baton,
  "state" | "debug"
> {
  /** The name of the room. */
  readonly name: string;
  /** The current user's name, as the other members see it. */
  readonly user: string;
  /**
   * This device's name in the room, which is different in every room. It is
   * valid once the room has been online.
   */
  readonly device: string;
  /**
   * The room's leaders, shared state, members and status as observable values,
   * for Svelte, Vue and other UI frameworks.
   */
  readonly stores: Stores<RoomLeader, Member<Activity>>;
  /**
   * Makes this tab a candidate for the room's default leader, which is one tab
   * among all members. Calls `run` each time this tab becomes the leader. Stop
   * your work when `term.signal` aborts. Returns a function that withdraws the
   * candidacy.
   */
  lead<State = unknown, More extends Responder = Responder>(
    run: (term: Term<State> & More) => unknown,
    options?: Pick<LeadOptions, "warm">,
  ): () => void;
  // With `More`, `Name` and `Run` as type parameters, an app's stand-in for a Room
  // needs only the last signature.
  /**
   * Makes this tab a candidate for the room's role called `name`, which has one
   * leader among the tabs of all members. Calls `run` each time this tab
   * becomes the leader. Stop your work when `term.signal` aborts. Returns a
   * function that withdraws the candidacy.
   */
  lead<
    State = unknown,
    Name extends string = string,
    Run extends (term: RoleTerm<State>) => unknown = (
      term: RoleTerm<State>,
    ) => unknown,
  >(
    name: Name,
    run: Run,
    options?: Omit<RoleOptions, "per">,
  ): () => void;
  lead(
    run: (term: Term) => unknown,
    options?: Pick<LeadOptions, "warm">,
  ): () => void;
  /**
   * Gives up the leadership of one of the room's roles. The next candidate
   * takes over, or the device that you name in `to`.
   */
  resign<Name extends string>(
    name: Name,
    options?: { reason?: string; to?: string },
  ): Promise<void>;
  /**
   * Resigns as the room's default leader. The next candidate takes over, or the
   * device that you name in `to`.
   */
  resign(options?: { reason?: string; to?: string }): Promise<void>;
  /**
   * Adds an event listener, and returns a function that removes it. Listeners
   * for "leader", "presence" and "status" are first called with the current
   * value.
   */
  on<K extends keyof RoomEvents>(
    name: K,
    listener: (event: RoomEvents<Data, Activity>[K]) => void,
  ): () => void;
  /**
   * Sends JSON or binary data of up to 65,536 bytes to other tabs in the room.
   * By default, the cluster retains messages to "all", to a user or to a device
   * for a short time, so that members get them after a brief disconnection.
   */
  send(
    to: RoomTarget,
    data: Data | Bytes,
    options?: AnyTerm | SendOptions,
  ): Promise<void>;
  /**
   * Sends a request to one tab in the room, and resolves with the answer from
   * that tab's respond() handler. Rejects with a RequestError.
   */
  request<T = unknown>(
    to: RoomTab,
    data: unknown,
    options?: RequestOptions,
  ): Promise<T>;
  /**
   * Registers a handler that answers requests to this tab in this room.
   * `from.user` is the user who asked. Returns a function that removes the
   * handler.
   */
  respond<T = unknown>(
    handler: (data: T, from: RoomMessage) => unknown,
  ): () => void;
  /**
   * Changes this tab's activity, features or capabilities in this room. They
   * affect the room's presence and elections only.
   */
  update: Baton<Data, Activity>["update"];
  /**
   * Takes this tab out of the room, and passes its roles to other candidates.
   * The device stays in the room while any of its other tabs are in the room.
   */
  leave(): Promise<void>;
}
