/* A device's connection to its user's group after the hello, or its membership
 * in a room. After relay/hub/hub_hello.c and hub_frame.c. */
import type { Scheduler } from "../scheduler.js";
import {
  COMMIT_MS,
  NAMESPACE,
  ROOM_PREFIX,
  STREAM,
  type Group,
} from "./cluster.js";
import { Feed } from "./feed.js";
import {
  CLOSE,
  type RelayFrame,
  type TabFrame,
  type TabHello,
  type TabSend,
} from "./frames.js";
import { isKept, sendDirect } from "./messages.js";
import { Pings } from "./pings.js";
import type { Relay } from "./relay.js";
import { Tabs, type RelayTab } from "./tabs.js";
import { WriteQueue } from "./write-queue.js";

const WELCOME = {
  version: 1,
  features: 8191,
  namespace: NAMESPACE,
  silence_ms: 14_125,
  messages_per_second: 100,
  message_bytes: 65_536,
  frame_bytes: 73_728,
};

/** The way to the client: a socket, or a room's number inside one. */
export interface Carrier {
  send(frame: RelayFrame): void;
  close(code: number, reason: string): void;
}

export interface Identity {
  group: Group;
  user: string;
  device: string;
}

export class Connection {
  readonly scheduler: Scheduler;
  readonly group: Group;
  readonly user: string;
  readonly device: string;
  readonly serial: number;
  readonly tabs = new Tabs(this);
  readonly pings: Pings;
  readonly feed: Feed;
  closed = false;
  readonly #writes: WriteQueue;
  #refreshIsDue = false;

  constructor(
    readonly relay: Relay,
    private readonly carrier: Carrier,
    identity: Identity,
    private readonly hello: TabHello,
  ) {
    this.scheduler = relay.cluster.scheduler;
    this.group = identity.group;
    this.user = identity.user;
    this.device = identity.device;
    this.serial = ++relay.cluster.connectionsMade;
    this.pings = new Pings(this);
    this.feed = new Feed(this, hello);
    this.#writes = new WriteQueue(this);
  }

  get isMember(): boolean {
    return this.group.name.startsWith(ROOM_PREFIX);
  }

  start(tokenMs: number): void {
    const { hello, group, relay } = this;
    if (!["", "*", `${NAMESPACE}/${group.name}`].includes(hello.user)) {
      return this.close(CLOSE.forbidden, "the token is another user's");
    }
    group.connections.add(this);
    relay.connections.add(this);
    this.send(this.welcome(tokenMs));
    if (relay.stale) {
      this.send({ cluster: { stale: true } });
    }
    hello.tabs.forEach((open) => this.receive({ id: 0, open }));
    hello.resigns.forEach((resign) => this.receive({ id: 0, resign }));
    hello.sends.forEach((send) => this.receive({ id: 0, send }));
    this.refreshSoon();
    this.pings.send();
  }

  welcome(token_ms: number): RelayFrame {
    return {
      welcome: {
        ...WELCOME,
        ...(this.relay.isCurrent && { features: 32_767, stream: STREAM }),
        group: this.group.name,
        device: this.device,
        relay: this.relay.name,
        token_ms,
      },
    };
  }

  receive(frame: TabFrame): void {
    const { id, echo, open, subscribe, put, history } = frame;
    if (this.closed) {
      return;
    }
    if (echo) {
      this.pings.echo(echo.seq, echo.tabs);
    } else if (open) {
      this.tabs.open(open, id);
    } else if (subscribe) {
      this.answer(id);
      this.feed.subscribe(subscribe);
    } else if (put || history) {
      this.#writes.add({ re: id, put, history });
    } else {
      this.#receiveFromTab(frame);
    }
  }

  send(frame: RelayFrame): void {
    if (!this.closed) {
      this.carrier.send(frame);
    }
  }

  answer(re: number, frame?: RelayFrame): void {
    if (re) {
      this.send({ re, ...frame });
    }
  }

  /** The group has changed. The relay learns that a moment later. */
  refreshSoon(): void {
    if (!this.#refreshIsDue) {
      this.#refreshIsDue = true;
      this.scheduler.after(
        this.scheduler.random.scaled(1, 10 * COMMIT_MS),
        () => this.#refresh(),
      );
    }
  }

  /** The client has broken the protocol. */
  refuse(reason: string): void {
    this.close(CLOSE.protocol, reason);
  }

  close(code: number, reason: string): void {
    if (!this.closed) {
      this.drop();
      this.carrier.close(code, reason);
    }
  }

  /** Ends the connection without a word to the client. */
  drop(): void {
    this.closed = true;
    this.group.connections.delete(this);
    this.relay.connections.delete(this);
    this.tabs.disconnect();
  }

  #refresh(): void {
    this.#refreshIsDue = false;
    if (this.closed || !this.relay.hasCluster) {
      return;
    }
    if (this.group.removed.has(this.user)) {
      return this.close(CLOSE.removed, "the user was removed from the room");
    }
    this.tabs.refresh();
    this.feed.refresh();
  }

  #receiveFromTab({
    id,
    update,
    leave,
    send,
    yielded,
    resign = yielded,
  }: TabFrame): void {
    const request = update ?? leave ?? send ?? resign;
    if (!request) {
      return this.refuse("the frame has no operation that the model knows");
    }
    const tab = this.tabs.all.get(request.tab);
    if (!tab) {
      this.answer(id, {
        status: "NOT_FOUND",
        refusal: this.relay.isCurrent && "REFUSAL_NO_TAB",
        message: "there is no tab with that number on this connection",
      });
    } else if (update) {
      this.tabs.update(tab, update);
      this.answer(id);
    } else if (leave) {
      this.tabs.leave(tab, leave);
      this.answer(id);
    } else if (resign) {
      this.tabs.resign(tab, resign, id);
    } else if (send) {
      this.#sendMessage(tab, send, id);
    }
  }

  #sendMessage(tab: RelayTab, send: TabSend, re: number): void {
    const message = {
      send,
      from: {
        device: this.device,
        tab: tab.open.name,
        session: tab.session?.id,
      },
    };
    if (isKept(send)) {
      this.#writes.add({ re, message });
    } else {
      this.answer(re, sendDirect(this, message));
    }
  }
}
