// The links between the demo's devices and the relays, which can fail. GET
// /r1/laptop goes to relay r1 as GET /ws. A device's network is one of:
//
//   online
//   cut      its connections stay open but transfer nothing, as with a sleeping
//            machine or a phone in a lift
//   offline  its connections end, and new ones fail, as in flight mode
import net from "node:net";

const HEAD_MAX = 16384;

export class Links {
  #relays;
  /** By device, unless it's online. */
  #networks = new Map();
  #pairs = new Set();
  #made = new Map();

  /** @param {Record<string, number>} relays ports on loopback by name */
  constructor(relays) {
    this.#relays = relays;
  }

  /** @param {number} port */
  listen(port) {
    const server = net.createServer((socket) => this.#greet(socket));
    server.listen(port, "127.0.0.1");
    return server;
  }

  /** @param {"online" | "cut" | "offline"} network */
  set(device, network) {
    if (network === "online") {
      this.#networks.delete(device);
    } else {
      this.#networks.set(device, network);
    }
    this.#apply();
  }

  /** Reconnects all devices whose names begin with `prefix`. */
  restore(prefix) {
    for (const device of this.#networks.keys()) {
      if (device.startsWith(prefix)) {
        this.set(device, "online");
      }
    }
  }

  /** The number of a device's connections, open and total. */
  count(device) {
    const open = [...this.#pairs].filter((pair) => pair.device === device);
    return { open: open.length, made: this.#made.get(device) ?? 0 };
  }

  #apply() {
    for (const pair of this.#pairs) {
      const network = this.#networks.get(pair.device);
      for (const socket of pair.sockets) {
        if (network === "offline") {
          socket.destroy();
        } else if (network === "cut") {
          socket.pause();
        } else {
          socket.resume();
        }
      }
    }
  }

  #greet(browser) {
    let head = Buffer.alloc(0);
    browser.on("error", () => browser.destroy());
    const more = (data) => {
      head = Buffer.concat([head, data]);
      const end = head.indexOf("\r\n\r\n");
      if (end < 0 && head.length < HEAD_MAX) {
        return;
      }
      browser.off("data", more);
      const line = /^GET \/(\w+)\/([\w.-]+)\S* HTTP\/1.1\r\n/.exec(
        head.toString("latin1", 0, 512),
      );
      const port = line && this.#relays[line[1]];
      if (end < 0 || !port) {
        browser.end("HTTP/1.1 404 Not Found\r\nContent-Length: 0\r\n\r\n");
        return;
      }
      const rest = head.subarray(line[0].length);
      this.#join(browser, port, line[2], [
        Buffer.from("GET /ws HTTP/1.1\r\n"),
        rest,
      ]);
    };
    browser.on("data", more);
  }

  #join(browser, port, device, first) {
    const relay = net.connect(port, "127.0.0.1");
    const pair = { device, sockets: [browser, relay] };
    this.#pairs.add(pair);
    this.#made.set(device, (this.#made.get(device) ?? 0) + 1);
    const end = () => {
      this.#pairs.delete(pair);
      browser.destroy();
      relay.destroy();
    };
    first.forEach((part) => relay.write(part));
    browser.on("data", (data) => relay.write(data));
    relay.on("data", (data) => browser.write(data));
    for (const socket of pair.sockets) {
      socket.setNoDelay(true);
      socket.on("error", end);
      socket.on("close", end);
    }
    this.#apply();
  }
}
