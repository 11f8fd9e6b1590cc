/* A relay's process: it starts, stops, and loses its way to the cluster. */
import { Pipe, type Task } from "../scheduler.js";
import { COMMIT_MS, type Cluster } from "./cluster.js";
import type { Connection } from "./connection.js";
import { Endpoint } from "./endpoint.js";
import { CLOSE, type TabFrame } from "./frames.js";
import { decode } from "./protobuf.js";

const STALE_MS = 4000;
export const DRAIN_MS = 5000;

/** One direction of a WebSocket. */
export interface Socket {
  send(bytes: Uint8Array): void;
  close(code: number, reason: string): void;
}

export class Relay {
  state: "up" | "draining" | "down" = "up";
  /** Unlike a released relay, it sends Welcome.stream and RelayFrame.refusal, and knows roles. */
  isCurrent = true;
  hasCluster = true;
  /** The clients know that the cluster is away. */
  stale = false;
  /** No right to lead outlasts the relay's lease. */
  rightUntil = Infinity;
  readonly endpoints = new Set<Endpoint>();
  readonly connections = new Set<Connection>();
  readonly #toCluster: Pipe;
  /** Connections up to this serial belong to an earlier process. */
  #forgottenUpTo = 0;

  constructor(
    readonly cluster: Cluster,
    readonly name: string,
  ) {
    this.#toCluster = new Pipe(cluster.scheduler, COMMIT_MS);
  }

  accept(client: string, socket: Socket): Socket {
    const endpoint = new Endpoint(this, client, socket);
    return {
      send: (bytes) => endpoint.receive(bytes),
      close: (code) => endpoint.close(code, ""),
    };
  }

  /** Returns the status of an HTTP request. The model has no HTTP links. */
  request(url: string, body?: Uint8Array): number {
    if (body && /[?&]leave/.test(url)) {
      this.#goodbye(decode<TabFrame>("TabFrame", body));
    }
    return /[?&]link=/.test(url) ? 404 : 200;
  }

  remembers(connection: Connection): boolean {
    return connection.relay == this && connection.serial > this.#forgottenUpTo;
  }

  /** Runs `command` in the cluster, in order, unless this process ends before. */
  call(command: Task): void {
    const process = this.#forgottenUpTo;
    this.#toCluster.send(() => process == this.#forgottenUpTo && command());
  }

  loseCluster(ms: number): void {
    const { scheduler } = this.cluster;
    this.hasCluster = false;
    this.rightUntil = scheduler.now + STALE_MS;
    this.#toCluster.stallUntil(scheduler.now + ms);
    if (ms > STALE_MS) {
      scheduler.after(STALE_MS, () => this.#setStale(true));
    }
    scheduler.after(ms, () => {
      scheduler.log?.("fault", this.name, "has the cluster again");
      this.hasCluster = true;
      this.rightUntil = Infinity;
      this.#setStale(false);
      this.connections.forEach((connection) => connection.refreshSoon());
    });
  }

  /** Asks the clients to leave, and stops after DRAIN_MS. */
  drain(): void {
    this.state = "draining";
    for (const connection of this.connections) {
      if (!connection.isMember) {
        connection.send({ go_away: { window_ms: DRAIN_MS } });
      }
    }
    this.cluster.scheduler.after(DRAIN_MS, () => this.stop(CLOSE.draining));
  }

  stop(code = CLOSE.abnormal): void {
    this.state = "down";
    this.#forgottenUpTo = this.cluster.connectionsMade;
    const served = [...this.connections].map(({ group }) => group);
    this.endpoints.forEach((endpoint) => endpoint.close(code, ""));
    served.forEach(
      (group) => group.connections.size || group.presence.forgetActivities(),
    );
  }

  start(): void {
    this.cluster.scheduler.log?.("fault", this.name, "is up again");
    this.state = "up";
  }

  #setStale(stale: boolean): void {
    if (stale != this.stale) {
      this.stale = stale;
      this.connections.forEach((connection) =>
        connection.send({ cluster: { stale } }),
      );
    }
  }

  /** A goodbye's two frames read as one. */
  #goodbye({ hello, leave }: TabFrame): void {
    const [{ session: id, secret }] = hello!.tabs;
    this.cluster.scheduler.log?.(
      "frame",
      this.name,
      `goodbye by HTTP for session ${id}`,
    );
    this.call(() => {
      const elections = [...this.cluster.groups.values()].flatMap(
        ({ election, slots }) => [election, ...slots.values()],
      );
      for (const election of elections) {
        const session = [...election.sessions].find((open) => open.id == id);
        if (
          session &&
          !session.reopened &&
          String(session.tab.open.secret) == String(secret)
        ) {
          election.close(session, leave!.state);
        }
      }
    });
  }
}
