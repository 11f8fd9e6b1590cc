// The page that shows an example's devices side by side, with their leader. It
// has a server of its own, because a device's server can be offline.
import { once } from "node:events";
import { readFileSync } from "node:fs";
import http from "node:http";

const FILES = {
  "/": ["overview.html", "text/html; charset=utf-8"],
  "/overview.js": ["overview.js", "text/javascript"],
  "/overview.css": ["overview.css", "text/css"],
  "/base.css": ["base.css", "text/css"],
};

export class Overview {
  /** "http://127.0.0.1:PORT/" */
  url;
  #site;
  #panes;
  #server = http.createServer((request, response) =>
    this.#answer(request, response).catch(() => response.destroy()),
  );

  /**
   * @param {{title: string, url: string, device?: Device}[]} panes With a
   *   device, a pane can go offline, and is marked while it leads the user.
   */
  constructor(site, panes) {
    this.#site = site;
    this.#panes = panes;
  }

  async start() {
    await once(this.#server.listen(0, "127.0.0.1"), "listening");
    this.url = `http://127.0.0.1:${this.#server.address().port}/`;
    return this;
  }

  stop() {
    this.#server.close();
    this.#server.closeAllConnections();
  }

  async #status() {
    const { name, user, env } = this.#site;
    const answer = await fetch(`${env.BATON_HTTP}/v1/presence`, {
      method: "POST",
      headers: { Authorization: `Bearer ${env.BATON_BACKEND_TOKEN}` },
      body: JSON.stringify({ user }),
    });
    const { roles = [] } = await answer.json();
    const holder = roles.find(({ scope }) => scope === "group");
    const panes = this.#panes.map(({ title, url, device }) => ({
      title,
      url,
      online: device?.isOnline,
      leads: Boolean(holder) && holder.device === device?.name,
    }));
    return { name, panes, epoch: holder?.epoch ?? 0 };
  }

  async #answer({ method, url, headers }, response) {
    const [, at, verb] = /^\/panes\/(\d+)\/(online|offline)$/.exec(url) ?? [];
    const device = this.#panes[at]?.device;
    if (device && method === "POST" && `${headers.origin}/` === this.url) {
      device[verb]();
      response.writeHead(204).end();
    } else if (url === "/status") {
      response.end(JSON.stringify(await this.#status()));
    } else if (Object.hasOwn(FILES, url)) {
      const [file, type] = FILES[url];
      const body = readFileSync(new URL(file, import.meta.url));
      response.writeHead(200, { "Content-Type": type }).end(body);
    } else {
      response.writeHead(404).end("there is no such page\n");
    }
  }
}
