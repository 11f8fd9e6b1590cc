// The app's web server on a device's own loopback. It also collects the records
// of app.js, and passes orders to it.
import { once } from "node:events";
import { existsSync, readFileSync } from "node:fs";
import http from "node:http";
import { createRequire } from "node:module";
import path from "node:path";

import { Calls } from "../../browser/driver.mjs";
import { now } from "../records.mjs";

const { WebSocketServer } = createRequire(
  new URL("../../browser/", import.meta.url),
)("ws");

/* Offline, the app has only these in its cache. Released libraries need their
 * other files, too. */
const CACHED =
  /^\/(tab|wait|(app|roles)\.js|current\/client\.js|released\/.*)$/;

/** One run of app.js, from its load to its end. */
export class App {
  #socket;
  #calls = new Calls();
  #received = 0;
  #last_us = 0;

  /** @param {{name: string}} settings for app.js @param {Function} note */
  constructor(settings, note) {
    this.settings = settings;
    this.note = note;
  }

  get isLinked() {
    return this.#socket?.readyState === 1;
  }

  /** @param {import("ws").WebSocket} socket */
  link(socket) {
    this.#socket?.removeAllListeners("message");
    this.#socket = socket.on("error", () => {});
    socket.on("message", (line) => this.#receive(JSON.parse(line)));
    socket.send(JSON.stringify({ received: this.#received }));
  }

  /** A record has the time at which the page made it, however late it comes. */
  #receive({ what, ms, ...fields }) {
    this.#received++;
    const at_us = now() - (Date.now() - ms) * 1000;
    this.#last_us = Math.max(this.#last_us + 1, at_us);
    if (what == "answer") {
      this.#calls.answer(fields.id, fields.result);
    } else {
      this.note(what, { at_us: this.#last_us, ...fields });
    }
  }

  /**
   * Resolves after all earlier records have arrived; never if the page dies.
   * @param {string} order @param {...unknown} values
   */
  ask(order, ...values) {
    return this.#calls.make({ order, values }, (json) =>
      this.#socket?.send(json),
    );
  }
}

export class Site {
  offline = false;
  #apps = new Map();
  #how;

  /**
   * @param {{libraries: Record<string, string>, token: string,
   *   load: (place: number) => App}} how `load` is called when a tab loads
   */
  constructor(how) {
    this.#how = how;
  }

  /** Moves to a new origin, for which the browser has stored nothing. */
  async listen() {
    const server = http.createServer((request, response) =>
      this.#answer(new URL(request.url, this.origin), response),
    );
    new WebSocketServer({ server }).on("connection", (socket, { url }) =>
      this.#apps.get(url.slice(1)).link(socket),
    );
    await once(server.listen(0, "127.0.0.1"), "listening");
    this.origin = `http://127.0.0.1:${server.address().port}`;
  }

  #answer({ pathname, searchParams }, response) {
    const send = (type, body) =>
      response
        .writeHead(200, { "content-type": type, "cache-control": "no-store" })
        .end(body);
    const [, library, name = ""] = pathname.split("/");
    const folder = this.#how.libraries[library];
    if (this.offline && !CACHED.test(pathname)) {
      response.destroy();
    } else if (pathname == "/tab") {
      const app = this.#how.load(Number(searchParams.get("place")));
      this.#apps.set(app.settings.name, app);
      send(
        "text/html",
        `<script>settings = ${JSON.stringify(app.settings)}</script>
        <script type="module" src="/app.js"></script>`,
      );
    } else if (pathname == "/token") {
      send("text/plain", this.#how.token);
    } else if (pathname == "/wait") {
      setTimeout(send, Number(searchParams.get("ms")), "text/plain");
    } else if (["/app.js", "/roles.js"].includes(pathname)) {
      send(
        "text/javascript",
        readFileSync(new URL(`.${pathname}`, import.meta.url)),
      );
    } else if (folder && existsSync(path.join(folder, name))) {
      send("text/javascript", readFileSync(path.join(folder, name)));
    } else {
      response.writeHead(404).end();
    }
  }
}
