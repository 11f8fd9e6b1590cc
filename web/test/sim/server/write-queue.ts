/* A connection's writes, kept messages and questions for a key's history. They
 * go to the cluster in order, many at a time, also after the connection has ended.
 * After relay/hub/state/hub_writes.c. */
import { Pipe } from "../scheduler.js";
import { COMMIT_MS } from "./cluster.js";
import type { Connection } from "./connection.js";
import type { RelayFrame, TabPut } from "./frames.js";
import type { Message } from "./messages.js";

const RETRY_MS = 1000;
const IN_FLIGHT_MAX = 128;

interface Job {
  re: number;
  put?: TabPut;
  message?: Message;
  history?: { key: string };
}

export class WriteQueue {
  #jobs: Job[] = [];
  readonly #pipe: Pipe;

  constructor(readonly connection: Connection) {
    this.#pipe = new Pipe(connection.scheduler, COMMIT_MS);
  }

  add(job: Job): void {
    if (this.#jobs.push(job) == 1) {
      this.#next();
    }
  }

  #next(): void {
    if (this.#jobs.length) {
      this.#pipe.send(() => this.#call());
    }
  }

  #call(): void {
    const { connection } = this;
    const { relay, scheduler } = connection;
    if (!relay.remembers(connection)) {
      return;
    }
    if (!relay.hasCluster) {
      return scheduler.after(RETRY_MS, () => this.#failed(0));
    }
    const answers: RelayFrame[] = [];
    for (const job of this.#jobs.slice(0, IN_FLIGHT_MAX)) {
      if (!this.#admit(job)) {
        break;
      }
      answers.push(this.#apply(job));
    }
    if (!answers.length) {
      return connection.pings.afterEcho(() => this.#next());
    }
    this.#pipe.send(() => {
      if (!relay.hasCluster) {
        return scheduler.after(RETRY_MS, () => this.#failed(answers.length));
      }
      for (const answer of answers) {
        connection.answer(this.#jobs.shift()!.re, answer);
      }
      this.#next();
    });
  }

  /** False: the job might pass a write that the device has made elsewhere. */
  #admit({ put, message }: Job): boolean {
    const write = put ?? message?.send;
    if (!write || (write.writer && write.sequence)) {
      return true;
    }
    const { group, device, serial, pings, scheduler } = this.connection;
    // As in order_admit(), a repeat is recognized before it can be late.
    if (put && group.data.history(put.key).some(({ id }) => id == put.id)) {
      return true;
    }
    const writer = `${device}/${put ? "keys" : "messages"}`;
    const mark = group.data.deviceMarks.get(writer);
    if (mark && mark.connection != serial && mark.at > pings.usedAt) {
      return false;
    }
    group.data.deviceMarks.set(writer, {
      connection: serial,
      at: scheduler.now,
    });
    return true;
  }

  #apply({ put, message, history }: Job): RelayFrame {
    const { group, device } = this.connection;
    if (history) {
      return { versions: { versions: group.data.history(history.key) } };
    }
    return put ? group.data.put(put, device) : group.data.post(message!);
  }

  /** The cluster is away. Messages wait for it, and the client repeats the rest. */
  #failed(inFlight: number): void {
    if (this.connection.closed) {
      return;
    }
    this.#jobs.forEach(({ re, message }, i) => {
      if (!message) {
        const status = i < inFlight ? "UNKNOWN" : "UNAVAILABLE";
        this.connection.answer(re, {
          status,
          message: "no majority of the cluster answers: try again later",
          retry_ms: RETRY_MS,
        });
      }
    });
    this.#jobs = this.#jobs.filter(({ message }) => message);
    this.#offerCopies(this.#jobs.map(({ message }) => message!));
    this.#next();
  }

  #offerCopies(messages: Message[]): void {
    const { group, device } = this.connection;
    const posted =
      group.data.messages.findLast(({ from }) => from.device == device)
        ?.revision ?? 0;
    for (const { feed } of group.connections) {
      messages.forEach((message, i) =>
        feed.offerCopy(
          message,
          messages[i - 1],
          Math.max(posted, message.send.after),
        ),
      );
    }
  }
}
