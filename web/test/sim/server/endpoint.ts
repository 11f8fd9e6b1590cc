/* A relay's end of a WebSocket. It checks tokens, and passes each frame to the
 * user's connection or to a membership in a room. */
import { createHash } from "node:crypto";

import { ROOM_PREFIX } from "./cluster.js";
import { Connection, type Carrier } from "./connection.js";
import {
  CLOSE,
  type RelayFrame,
  type TabFrame,
  type TabHello,
} from "./frames.js";
import { decode, encode } from "./protobuf.js";
import type { Relay, Socket } from "./relay.js";
import { readToken } from "./tokens.js";

const HELLO_MS = 5000;
const NO_HELLO = 4007;

export class Endpoint implements Carrier {
  #own?: Connection;
  readonly #memberships = new Map<number, Connection>();
  #expiresAt = 0;

  /** `client` names the tab or worker in the log. */
  constructor(
    readonly relay: Relay,
    readonly client: string,
    readonly socket: Socket,
  ) {
    relay.endpoints.add(this);
    relay.cluster.scheduler.after(
      HELLO_MS,
      () => this.#own ?? this.close(NO_HELLO, "no hello came in time"),
    );
  }

  receive(bytes: Uint8Array): void {
    if (!this.relay.endpoints.has(this)) {
      return;
    }
    const frame = decode<TabFrame>("TabFrame", bytes);
    this.#log("->", frame);
    if (!this.#own) {
      this.#greet(frame.hello);
    } else if (frame.token) {
      this.#own.answer(
        frame.id,
        this.#own.welcome(this.#takeToken(frame.token.token)),
      );
    } else if (frame.room) {
      this.#receiveForRoom(frame.room);
    } else {
      this.#own.receive(frame);
    }
  }

  send(frame: RelayFrame): void {
    this.#log("<-", frame);
    this.socket.send(encode("RelayFrame", frame));
  }

  close(code: number, reason: string): void {
    if (this.relay.endpoints.delete(this)) {
      this.#log("--", { closed: code, reason });
      this.#own?.drop();
      this.#memberships.forEach((membership) => membership.drop());
      this.socket.close(code, reason);
    }
  }

  #greet(hello?: TabHello): void {
    if (!hello?.device) {
      return this.close(
        CLOSE.protocol,
        "the first frame must be a hello with a device",
      );
    }
    const tokenMs = this.#takeToken(hello.token);
    if (tokenMs) {
      const { user } = readToken(hello.token);
      const identity = {
        group: this.relay.cluster.group(user),
        user,
        device: hello.device,
      };
      this.#own = new Connection(this.relay, this, identity, hello);
      this.#own.start(tokenMs);
    }
  }

  /** Returns the token's remaining time; 0: it's refused. */
  #takeToken(token: string): number {
    const { scheduler } = this.relay.cluster;
    const { user, expiresAt } = readToken(token);
    const expire = () =>
      this.#expiresAt == expiresAt &&
      this.close(CLOSE.token, "the token has expired");
    this.#expiresAt = expiresAt;
    if (expiresAt <= scheduler.now) {
      expire();
    } else if (this.#own && this.#own.user != user) {
      this.close(
        CLOSE.forbidden,
        "the new token is for another user or device",
      );
    } else {
      scheduler.at(expiresAt, expire);
      return Math.ceil(expiresAt - scheduler.now);
    }
    return 0;
  }

  #receiveForRoom({
    number,
    join,
    frame,
    leave,
  }: NonNullable<TabFrame["room"]>): void {
    if (join && (!frame?.hello || this.#memberships.has(number))) {
      this.close(CLOSE.protocol, "a join needs a new number and a hello");
    } else if (join) {
      this.#join(number, join, frame!.hello!);
    } else if (frame) {
      this.#memberships.get(number)?.receive(frame);
    }
    if (leave) {
      this.#memberships.get(number)?.drop();
    }
  }

  #join(number: number, room: string, hello: TabHello): void {
    const { relay } = this;
    const { user } = this.#own!;
    const group = relay.cluster.group(ROOM_PREFIX + room);
    const device = `${user}@${createHash("sha256")
      .update(room + hello.device)
      .digest("hex")
      .slice(0, 16)}`;
    const carrier: Carrier = {
      send: (frame) => this.send({ room: { number, frame } }),
      close: (closed, reason) =>
        this.send({ room: { number, closed, reason } }),
    };
    const membership = new Connection(
      relay,
      carrier,
      { group, user, device },
      hello,
    );
    this.#memberships.set(number, membership);
    if (!relay.hasCluster) {
      membership.close(CLOSE.busy, "the cluster didn't answer");
    } else if (group.removed.has(user)) {
      membership.close(CLOSE.removed, "the user was removed from the room");
    } else {
      membership.start(0);
    }
  }

  #log(arrow: string, frame: object): void {
    const { log } = this.relay.cluster.scheduler;
    if (log) {
      const inner = (frame as TabFrame).room?.frame ?? frame;
      log(
        "ping" in inner || "echo" in inner ? "ping" : "frame",
        this.client,
        arrow,
        this.relay.name,
        frame,
      );
    }
  }
}
