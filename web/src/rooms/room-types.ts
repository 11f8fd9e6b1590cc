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

/** Without `encrypt`, a room has the keys of its client. */
export type RoomOptions = Pick<Options, "encrypt" | "plainBackend">;

/** A user who is in the room. */
export interface Member<Activity = string> {
  /** As the relay has verified it. */
  user: string;
  /** Of the user's most active device. */
  presence: "active" | "away" | "frozen";
  devices: MemberDevice<Activity>[];
}

/** Its name is valid only in this room. */
export type MemberDevice<Activity = string> = Pick<
  Device<Activity>,
  "device" | "presence" | "tabs" | "activity"
>;

export interface RoomMessage<Data = unknown> extends Message<Data> {
  /** The verified sender; empty for your backend. */
  user: string;
}

export interface RoomLeader extends Omit<Leader, "scope" | "per"> {
  /** Set only for a named role, like `role`. */
  scope?: string;
  /** Empty if no tab leads. */
  user: string;
}

export interface RoomEvents<Data = unknown, Activity = string> extends Pick<
  Events,
  "gap" | "conflict" | "status" | "error"
> {
  leader: RoomLeader;
  /** Sorted by user, and with this one. */
  presence: { members: Member<Activity>[] };
  message: RoomMessage<Data>;
}

/** A single tab: the leader, a role's holder, or the sender of a message. */
export type RoomTab =
  "leader" | "backup" | { device: string; tab?: string } | { role: string };

/** Also "all" other tabs in the room, or those of one user. */
export type RoomTarget = RoomTab | "all" | { user: string };

export interface Room<Data = unknown, Activity = string> extends Pick<
  Baton,
  "state" | "debug"
> {
  readonly name: string;
  /** This page's user, as other members see it. */
  readonly user: string;
  /** This device's name in the room; valid once the room has been online. */
  readonly device: string;
  readonly stores: Stores<RoomLeader, Member<Activity>>;
  /**
   * Calls `run` whenever this tab leads the room: one tab of one member does.
   * Returns a function that ends this.
   */
  lead<State = unknown, More extends Responder = Responder>(
    run: (term: Term<State> & More) => unknown,
    options?: Pick<LeadOptions, "warm">,
  ): () => void;
  // With `More`, `Name` and `Run` as type parameters, an app's stand-in for a Room
  // needs only the last signature.
  /** The same for the room's role with this name. */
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
  /** Stops leading, in favour of the next candidate or the named device. */
  resign<Name extends string>(
    name: Name,
    options?: { reason?: string; to?: string },
  ): Promise<void>;
  resign(options?: { reason?: string; to?: string }): Promise<void>;
  /**
   * Calls `listener` for each event, and at once for the current leader,
   * presence and status. Returns a function that ends this.
   */
  on<K extends keyof RoomEvents>(
    name: K,
    listener: (event: RoomEvents<Data, Activity>[K]) => void,
  ): () => void;
  /** Like baton.send(). Messages to "all", a user or a device are kept. */
  send(
    to: RoomTarget,
    data: Data | Bytes,
    options?: AnyTerm | SendOptions,
  ): Promise<void>;
  /** Like baton.request(). */
  request<T = unknown>(
    to: RoomTab,
    data: unknown,
    options?: RequestOptions,
  ): Promise<T>;
  /** Like baton.respond(), for requests in this room. */
  respond<T = unknown>(
    handler: (data: T, from: RoomMessage) => unknown,
  ): () => void;
  /** Like baton.update(), for this room's presence and election. */
  update: Baton<Data, Activity>["update"];
  /** This tab leaves. The device stays while another tab is in the room. */
  leave(): Promise<void>;
}
