/* The cluster as relays see it: one log, and a group for each user and room. */
import { Pipe, type Scheduler } from "../scheduler.js";
import type { Connection } from "./connection.js";
import { Election } from "./election.js";
import type { TabSend } from "./frames.js";
import { Presence } from "./presence.js";
import { SharedData } from "./shared-data.js";

export const NAMESPACE = "acme";
export const ROOM_PREFIX = "baton-room:";
/** The cluster's id, which needs all 64 bits. */
export const STREAM = 0xfedc_ba98_7654_3211n;
export const COMMIT_MS = 3;

export class Group {
  readonly connections = new Set<Connection>();
  readonly election = new Election(this);
  readonly slots = new Map<string, Election>();
  readonly presence = new Presence(this);
  readonly data = new SharedData(this);
  /** The direct messages that have reached a relay, for the rules. */
  readonly direct: TabSend[] = [];
  /** The users whom the backend has removed from this room. */
  readonly removed = new Set<string>();

  constructor(
    readonly cluster: Cluster,
    readonly name: string,
  ) {}

  /** With `device`, it's the slot in which that device announces its role. */
  slot(name: string, device = ""): Election {
    const key = `${name} ${device}`;
    if (!this.slots.has(key)) {
      this.slots.set(key, new Election(this, true));
    }
    return this.slots.get(key)!;
  }

  /** Records a change, which each connection learns soon. Returns its revision. */
  commit(): number {
    this.connections.forEach((connection) => connection.refreshSoon());
    return ++this.cluster.revision;
  }
}

export class Cluster {
  revision = 1;
  /** Numbers the connections of all relays. */
  connectionsMade = 0;
  readonly groups = new Map<string, Group>();
  /** The cluster's own decisions, which wait while it has no majority. */
  readonly decisions: Pipe;

  constructor(
    readonly scheduler: Scheduler,
    readonly messagesKept: number,
  ) {
    this.decisions = new Pipe(scheduler, COMMIT_MS);
  }

  group(name: string): Group {
    if (!this.groups.has(name)) {
      this.groups.set(name, new Group(this, name));
    }
    return this.groups.get(name)!;
  }
}
