// An app's web server, as one device reaches it. Browsers keep storage by
// origin, so each port is another device.
import { once } from "node:events";
import http from "node:http";
import net from "node:net";
import path from "node:path";

import { fileAt } from "./files.mjs";

const TYPES = {
  ".css": "text/css",
  ".html": "text/html; charset=utf-8",
  ".js": "text/javascript",
  ".json": "application/json",
  ".mjs": "text/javascript",
  ".svg": "image/svg+xml",
};

export class Device {
  /** "http://127.0.0.1:PORT/" */
  url;
  /** Its name in Baton, such as "laptop". */
  name;
  #site;
  #online = true;
  #sockets = new Set();
  #server = http
    .createServer((request, response) =>
      this.#answer(request, response).catch((error) => {
        console.error(`${request.url}: ${error.message}`);
        response.destroy();
      }),
    )
    .on("upgrade", (request, socket) => this.#passOn(request, socket))
    .on("connection", (socket) => this.#admit(socket));

  constructor(site, name) {
    this.#site = site;
    this.name = name;
  }

  get isOnline() {
    return this.#online;
  }

  async start() {
    await once(this.#server.listen(0, "127.0.0.1"), "listening");
    this.url = `http://127.0.0.1:${this.#server.address().port}/`;
    return this;
  }

  /** Opens a page in a window of the tests' browser. */
  open(page = "") {
    return this.#site.open(this.url + page);
  }

  /** Cuts the device's connections, and refuses new ones until online(). */
  offline() {
    this.#online = false;
    this.#sockets.forEach((socket) => socket.destroy());
  }

  online() {
    this.#online = true;
  }

  stop() {
    this.offline();
    this.#server.close();
  }

  #admit(socket) {
    this.#sockets.add(socket);
    socket.on("close", () => this.#sockets.delete(socket));
    if (!this.#online) {
      socket.destroy();
    }
  }

  /** Passes a WebSocket on to the relay, as a reverse proxy does. */
  #passOn({ url, headers }, socket) {
    const { hostname: host, port } = new URL(this.#site.relay.url);
    const relay = net.connect({ host, port, noDelay: true });
    const lines = Object.entries(headers).map((pair) => pair.join(": "));
    relay.write([`GET ${url} HTTP/1.1`, ...lines, "", ""].join("\r\n"));
    for (const [from, to] of [
      [socket, relay],
      [relay, socket],
    ]) {
      from.on("error", () => {}).on("close", () => to.destroy());
      from.pipe(to);
    }
  }

  async #answer(request, response) {
    const site = this.#site;
    const { pathname } = new URL(request.url, this.url);
    if (pathname === "/token") {
      return response.end(site.token(site.setup.claims?.(site, this)));
    }
    if (pathname.startsWith("/api/") && site.backend) {
      return site.backend.default(request, response);
    }
    const name = pathname.replace(/\/$/, "/index.html");
    const body = name.startsWith("/baton/")
      ? await site.fromRelay(name)
      : await fileAt(site.folder, name);
    const type = TYPES[path.extname(name)] ?? "text/plain";
    response.writeHead(body ? 200 : 404, { "Content-Type": type });
    response.write(body ?? "there is no such page\n");
    // The library would store a random name here. Modules run after this script.
    const naming = `<script>localStorage["baton-device"] = "${this.name}"</script>`;
    response.end(body && name.endsWith(".html") ? naming : undefined);
  }
}
