// Sets up the browser's scenarios: a cluster, browsers, and the demo's tabs.
// The fenced counter decides which tab leads, because all tabs write to it. A
// tab's own claims don't count.
import { execFile } from "node:child_process";
import path from "node:path";
import { promisify } from "node:util";

import { Cluster, ROOT } from "../../examples/kit/cluster.mjs";
import { eventually, pause } from "../../examples/kit/wait.mjs";
import { startBrowser } from "./browsers.mjs";

export * from "../../examples/kit/wait.mjs";

export class Lab extends Cluster {
  /** The times of this run are published. */
  measures = false;
  #browsers = [];

  async stop() {
    await Promise.all(this.#browsers.map((browser) => browser.close()));
    await super.stop();
  }

  /**
   * Connects a device in this process through the browser client.
   * @param {{user: string, device: string, route: () => string, claims?: string}} who
   *   `route` returns the URL of the relay for each connection; `claims`: more
   *   parameters for tokens; the rest are options of connect()
   */
  async client({ user, device, route, claims = "", ...options }) {
    const { connect, NodeWebSocket } = await import(
      path.join(ROOT, "build/web/node.js")
    );
    class Routed extends NodeWebSocket {
      constructor(_url, protocols) {
        super(route(), protocols);
      }
    }
    return connect("ws://relay", {
      device,
      webSocket: Routed,
      token: () => this.token(user, claims),
      ...options,
    });
  }

  async token(user, claims = "") {
    return (await fetch(`${this.server}/token?user=${user}&${claims}`)).text();
  }

  /** Runs the `baton` command, and returns its output. */
  async baton(...words) {
    const { stdout } = await promisify(execFile)(`${this.env.DEV_BIN}/baton`, [
      ...["--endpoints", this.settings("r1").endpoints],
      ...words,
    ]);
    return stdout;
  }

  /** See startBrowser(). */
  browser(name, mode) {
    const made = startBrowser(name, mode, this.folder());
    this.#browsers.push(made);
    return made;
  }

  get server() {
    return `http://127.0.0.1:${7601 + this.offset}`;
  }

  /**
   * Returns the URL of a demo tab, which leads on request and then writes to
   * the counter.
   * @param {object} page `wired`: connects through links that can be counted
   *   and cut; `site`: serves the page instead of r1; the rest are parameters of tab.js
   */
  pageUrl({ device, tab, user, options, wired, site, ...more }) {
    const links = `ws://127.0.0.1:${7602 + this.offset}`;
    const query = new URLSearchParams({
      device,
      tab,
      user,
      server: site ? "/server" : this.server,
      relays: ["r1", "r2"]
        .map((relay) => (wired ? `${links}/${relay}` : this.relayUrl(relay)))
        .join(),
      ...(site && { relays: site.relay.url }),
      options: JSON.stringify(options),
      // The counter detects leaders that overlap for longer than this.
      every: 50,
      ...more,
    });
    const origin = site?.origin ?? `http://127.0.0.1:${7401 + this.offset}`;
    return `${origin}/demo/tab.html?${query}`;
  }

  /** Returns the direct URL of r1 or r2, without links that can be cut. */
  relayUrl(name) {
    return `ws://${this.settings(name).listen}`;
  }

  /** The URL of a page without Baton on the same origin. */
  get elsewhere() {
    return `http://127.0.0.1:${7401 + this.offset}/healthz`;
  }

  async ask(target, body) {
    const answer = await fetch(
      `${this.server}/${target}`,
      body && { method: "POST", body: JSON.stringify(body) },
    );
    return answer.json();
  }

  /**
   * Returns the state of a user's counter: epoch, accepted, fenced, overlaps,
   * terms.
   */
  count(user = "alice") {
    return this.ask(`count?user=${user}`);
  }

  /** True if every node and relay of ./dev up answers. */
  async allUp() {
    const machines = await this.ask("machines");
    return machines.every(({ state }) => state === "up");
  }

  async raftLeader() {
    return (await this.ask("machines")).find(({ leads }) => leads);
  }

  /** Returns the Raft term, which grows with each election. */
  async raftTerm() {
    const machines = await this.ask("machines");
    return Math.max(...machines.map(({ term = 0 }) => term));
  }

  /**
   * Waits for the first term with an epoch above `epoch`, which starts with its
   * first write.
   */
  async nextTerm(epoch, { user = "alice", ms = 20000 } = {}) {
    return eventually(
      `a tab writes under a higher epoch than ${epoch}`,
      async () => {
        // Rare polls, because the measured tabs need the counter, too.
        await pause(15);
        const { terms } = await this.count(user);
        return terms.find((one) => one.epoch > epoch);
      },
      ms,
    );
  }
}
