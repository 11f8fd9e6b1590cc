/* A simulated relay and cluster, in which the first tab leads. It has real
 * sockets, so that pages can be tested without the C programs. */
import { readFileSync } from "node:fs";
import { createServer, type Server } from "node:http";
import type { AddressInfo, Socket } from "node:net";

import { decode, encode } from "../src/wire/codec.js";
import { acceptKey, frame, Op, reader } from "../src/wire/frames.js";
import { FEATURE_SLOTS, type TabOpen } from "../src/wire/wire.js";
import type { Decoded, Incoming, Outgoing } from "./kit.js";

const PING_MS = 500;
const TIMEOUT_MS = 1500;
const TYPES: Record<string, string> = { js: "text/javascript" };

interface Seat extends Decoded<TabOpen> {
  line: Line;
  device: string;
  heard: number;
  led: [number, number]; // epochs
}

const isNamed =
  (device: string, { name, slot }: Decoded<TabOpen>) =>
  (seat: Seat): boolean =>
    seat.device == device && seat.name == name && seat.slot == slot;

class Line {
  readonly #socket: Socket;
  readonly path: string;
  device = "";
  group = "";
  echoes = 0;
  pings = 0;

  constructor(socket: Socket, path: string) {
    this.#socket = socket;
    this.path = path;
  }

  say(message: Outgoing): void {
    const data = encode("RelayFrame", message);
    this.#socket.write(frame(Op.Binary, data, false));
  }

  end(): void {
    this.#socket.destroy();
  }
}

export class FakeRelay {
  readonly lines = new Set<Line>();
  readonly seats: Seat[] = [];
  /** Events with their times. */
  readonly log: { text: string; time: number }[] = [];
  /** The data of all messages that it has passed on. */
  readonly relayed: string[] = [];
  /** More pages and scripts, by path. */
  readonly files: Record<string, string> = {};
  /** The relay is unreachable. */
  #away = false;
  /** Messages to the relay get lost. */
  deaf = false;
  /** Refuses this many messages, like a relay that has just started. */
  unready = 0;
  /** Requested paths. */
  readonly asked = new Set<string>();
  readonly #server: Server;
  readonly #timer: ReturnType<typeof setInterval>;
  #epoch = 10;
  #session = 100;

  constructor(page: string) {
    this.files["/"] = page;
    this.#server = createServer((request, response) => {
      const { pathname } = new URL(request.url!, "http://here");
      this.asked.add(pathname);
      const type = TYPES[pathname.split(".").at(-1)!] ?? "text/html";
      response.setHeader("Content-Type", `${type}; charset=utf-8`);
      if (pathname.startsWith("/baton/")) {
        response.setHeader("Access-Control-Allow-Origin", "*");
      }
      response.end(this.#file(pathname));
    });
    this.#server.on("connection", (socket: Socket) => {
      if (this.#away) {
        socket.destroy();
      }
    });
    this.#server.on("upgrade", (request, socket: Socket) => {
      const key = acceptKey(request.headers["sec-websocket-key"]!);
      socket.write(
        "HTTP/1.1 101 Switching Protocols\r\nUpgrade: websocket\r\n" +
          `Connection: Upgrade\r\nSec-WebSocket-Accept: ${key}\r\n` +
          "Sec-WebSocket-Protocol: baton.v1\r\n\r\n",
      );
      this.#connected(new Line(socket, request.url!), socket);
    });
    this.#timer = setInterval(() => this.#tick(), PING_MS);
  }

  async start(): Promise<string> {
    await new Promise<void>((done) =>
      this.#server.listen(0, "127.0.0.1", done),
    );
    return `http://localhost:${(this.#server.address() as AddressInfo).port}`;
  }

  leave(): void {
    this.#away = true;
    this.lines.forEach((line) => line.end());
    this.#server.closeAllConnections();
  }

  comeBack(): void {
    this.#away = false;
  }

  stop(): void {
    clearInterval(this.#timer);
    this.lines.forEach((line) => line.end());
    this.#server.close();
    this.#server.closeAllConnections();
  }

  #file(path: string): string {
    const own = /^\/baton\/([\w.]+)$/.exec(path)?.[1];
    return own
      ? readFileSync(`build/web/${own}`, "utf8")
      : (this.files[path] ?? "<!doctype html><title>elsewhere</title>");
  }

  #note(text: string): void {
    this.log.push({ text, time: performance.now() });
  }

  /** Resolves to the event's time; skips the first `from` events. */
  async saw(text: string, from = 0, ms = 60_000): Promise<number> {
    for (const end = Date.now() + ms; ;) {
      const found = this.log.slice(from).find((note) => note.text == text);
      if (found) {
        return found.time;
      }
      if (Date.now() > end) {
        const all = this.log.slice(from).map((note) => note.text);
        throw new Error(`didn't see "${text}" but ${all.join(", ")}`);
      }
      await new Promise((done) => setTimeout(done, 5));
    }
  }

  #connected(line: Line, socket: Socket): void {
    this.lines.add(line);
    this.#note("connected");
    const read = reader(
      (op, data) => {
        if (op == Op.Close) {
          socket.end(frame(Op.Close, data, false));
        } else if (op == Op.Binary) {
          const all = decode("TabFrame", new Uint8Array(data));
          this.#take(line, all as Incoming);
        }
      },
      { bytes: 65_536 },
    );
    socket.on("data", read);
    socket.on("error", () => undefined);
    socket.on("close", () => {
      this.lines.delete(line);
      this.#note("disconnected");
    });
  }

  #seat(line: Line, tab = 0): Seat | undefined {
    return this.seats.find((seat) => seat.line == line && seat.tab == tab);
  }

  #take(line: Line, all: Incoming): void {
    const { id, hello, echo, open, update, leave, send } = all;
    const { yielded, resign } = all;
    if (send && this.deaf) {
      this.#note("lost");
      return;
    }
    if (send && this.unready) {
      this.unready--;
      line.say({ re: id, status: 15, message: "not yet" });
      return;
    }
    if (hello) {
      line.device = hello.device;
      line.group = hello.token;
      line.say({
        welcome: {
          features: 1 | FEATURE_SLOTS,
          namespace: "acme",
          group: hello.token,
          device: hello.device,
          token_ms: 4294967295,
          relay: "fake",
        },
      });
      hello.tabs.forEach((tab) => this.#open(line, tab));
      this.#ping(line);
    }
    if (open) {
      this.#open(line, open);
    }
    const changed = update?.set_observer && this.#seat(line, update.tab);
    if (changed) {
      changed.idle = update.observer;
      this.#elect();
    }
    if (echo) {
      line.echoes++;
      for (const tab of echo.tabs) {
        const seat = this.#seat(line, tab);
        if (seat) {
          seat.heard = performance.now();
        }
      }
    }
    if (leave) {
      const seat = this.#seat(line, leave.tab);
      this.#note(`${seat?.name} ${leave.frozen ? "froze" : "left"}`);
      this.#remove(seat);
    }
    if (yielded ?? resign) {
      const seat = this.#seat(line, (yielded ?? resign)!.tab);
      this.seats.push(...this.seats.splice(this.seats.indexOf(seat!), 1));
      seat!.led = [0, 0];
      this.#elect();
    }
    if (send) {
      this.#note("relayed");
      this.relayed.push(new TextDecoder().decode(send.data));
      const from = this.#seat(line, send.tab)!;
      for (const seat of this.seats) {
        if (seat != from && !seat.slot && seat.line.group == line.group) {
          const { device, name, session } = from;
          seat.line.say({
            delivery: {
              tabs: [seat.tab],
              device,
              tab: name,
              session,
              data: send.data,
              level: 0,
              epoch: 0,
            },
          });
        }
      }
    }
    if (id) {
      line.say({ re: id });
    }
  }

  #open(line: Line, open: Decoded<TabOpen>): void {
    const old = this.seats.find(({ session }) => session == open.session);
    const session = open.session || ++this.#session;
    const resumed = !!old;
    if (!old && this.seats.some(isNamed(line.device, open))) {
      const none = { session: 0, device_role: 0, group_role: 0 };
      line.say({ status: 7, state: { tab: open.tab, ...none, resumed } });
      return;
    }
    const heard = performance.now();
    const seat = { ...open, line, device: line.device, session, heard };
    if (old) {
      Object.assign(old, seat);
    } else {
      this.seats.push({ ...seat, led: [0, 0] });
    }
    this.#note(`${open.name} ${resumed ? "resumed" : "opened"}`);
    const roles = { device_role: 2, group_role: 2, slot: !!open.slot };
    line.say({ state: { tab: open.tab, session, ...roles, resumed } });
    old?.led.forEach((epoch, at) => epoch && this.#grant(old, at, epoch));
    this.#elect();
  }

  #remove(seat?: Seat): void {
    if (seat) {
      this.seats.splice(this.seats.indexOf(seat), 1);
      this.#elect();
    }
  }

  #grant(seat: Seat, at: number, epoch: number): void {
    seat.led[at] = epoch;
    this.#note(`${seat.name} leads ${["device", "user"][at]}`);
    seat.line.say({
      grant: {
        tab: seat.tab,
        level: at + 1,
        epoch,
        right_ms: performance.now() - seat.heard + TIMEOUT_MS,
        echoes: seat.line.echoes,
        state: new Uint8Array(),
      },
    });
  }

  /** The token is the group's name. */
  #elect(): void {
    const contenders = this.seats.filter(({ idle, slot }) => !idle && slot);
    for (const { slot, line } of contenders) {
      const rivals = contenders.filter(
        (seat) => seat.slot == slot && seat.line.group == line.group,
      );
      if (!rivals.some(({ led }) => led[0])) {
        this.#grant(rivals[0], 0, ++this.#epoch);
      }
    }
    const able = this.seats.filter(({ idle, slot }) => !idle && !slot);
    for (const { device, line } of able) {
      const own = able.filter(
        (seat) => seat.device == device && seat.line.group == line.group,
      );
      if (!own.some(({ led }) => led[0])) {
        this.#grant(own[0], 0, ++this.#epoch);
      }
    }
    for (const { line } of able) {
      const all = able.filter((seat) => seat.line.group == line.group);
      if (!all.some(({ led }) => led[1])) {
        this.#grant(
          all.find(({ led }) => led[0])!,
          1,
          ++this.#epoch,
        );
      }
    }
  }

  #ping(line: Line): void {
    const now = performance.now();
    const own = this.seats.filter((seat) => seat.line == line);
    const leading = own.filter(({ led }) => led[0] || led[1]);
    const rights = leading.map(({ heard }) => now - heard + TIMEOUT_MS);
    line.say({
      ping: {
        seq: ++line.pings,
        echoes: line.echoes,
        right_ms: rights.length ? Math.min(...rights) : 0,
        next_ms: PING_MS,
      },
    });
  }

  #tick(): void {
    const now = performance.now();
    this.lines.forEach((line) => line.device && this.#ping(line));
    for (const seat of [...this.seats]) {
      if (now - seat.heard > PING_MS + 2 * TIMEOUT_MS) {
        this.#note(`${seat.name} is silent`);
        const none = { session: 0, device_role: 0, group_role: 0 };
        seat.line.say({
          status: 5,
          state: { tab: seat.tab, ...none, resumed: false },
        });
        this.#remove(seat);
      }
    }
  }
}
