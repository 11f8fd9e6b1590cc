/* The part of the public API that the simulated app uses. It's declared here,
 * because the simulation also runs released libraries. */

export interface Connect {
  (urls: string | string[], options: object): Promise<Baton>;
  (options: object): Promise<Baton>;
}
export type Target =
  "all" | "device" | "leader" | { device: string } | { user: string };

export interface Status {
  state: "connecting" | "online" | "offline" | "closed";
  stale: boolean;
}

export interface Device {
  device: string;
  presence: string;
  activity: unknown;
}

export interface Term {
  epoch: number;
  signal: AbortSignal;
  right(): number;
  local?: boolean;
  state?: string;
  respond(handler: (data: unknown) => unknown): void;
}

export interface RoleTarget {
  role: string;
  device?: string;
}

/** Released libraries lack these calls. */
export interface WithRoles {
  lead(
    name: string,
    run: (term: Term) => unknown,
    options: { per?: "device" },
  ): () => void;
  resign(name: string): Promise<void>;
  request(to: RoleTarget, data: unknown): Promise<unknown>;
}

interface Events {
  status: Status;
  leader: { scope: string; epoch: number };
  message: { data: unknown };
  gap: undefined;
  presence: { devices: Device[] } | { members: { devices: Device[] }[] };
  conflict: { key: string; mine: unknown };
  error: unknown;
}

export interface SharedState {
  ready: Promise<void>;
  all(): Record<string, unknown>;
  set(key: string, value: unknown): Promise<void>;
  update(key: string, change: (value: unknown) => unknown): Promise<unknown>;
  saved(): Promise<boolean>;
  on(name: "status", listener: (status: { pending: number }) => void): void;
}

/** The calls that a user's client and a room have in common. */
export interface Handle {
  device: string;
  on<K extends keyof Events>(
    name: K,
    listener: (event: Events[K]) => void,
  ): void;
  send(
    to: Target,
    data: unknown,
    options?: { keep?: boolean; latest?: boolean; kind?: string },
  ): Promise<void>;
  request(to: Target, data: unknown): Promise<unknown>;
  respond(handler: (data: unknown) => unknown): void;
  update(changes: { activity: string }): Promise<void>;
  state(name: string): SharedState;
  debug: { snapshot(): { session: number; right: Record<string, number> } };
}

export type Room = Handle &
  WithRoles & {
    lead(run: (term: Term) => void): void;
    leave(): Promise<void>;
  };

export type Baton = Handle &
  WithRoles & {
    claim(key: string, options: { ttl: number }): Promise<boolean>;
    lead(scope: "device" | "user", run: (term: Term) => void): void;
    resign(scope: "device" | "user"): Promise<void>;
    close(): Promise<void>;
    /** Release 0.3.0 lacks these two. */
    join?(name: string): Promise<Room>;
    signOut?(): Promise<{ dropped: boolean }>;
  };
