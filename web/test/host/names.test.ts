/* Node.js with a name server that has stopped answering, or with bad addresses. */
import assert from "node:assert/strict";
import dns from "node:dns";
import { once } from "node:events";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { test } from "node:test";

import { fetchHead } from "../../src/node-names.js";
import { connect, NodeWebSocket } from "../../src/node.js";

test(
  "attempts share a slow look-up, and take the known address meanwhile",
  { timeout: 60_000 },
  async (t) => {
    const server = createServer((_, answer) => answer.writeHead(404).end());
    await once(server.listen(0, "127.0.0.1"), "listening");
    t.after(() => server.close());
    const url = `http://relay.test:${(server.address() as AddressInfo).port}`;
    const waiting: ((error: null, found: object[]) => void)[] = [];
    t.mock.method(
      dns,
      "lookup",
      (_host: string, _options: object, done: never) => waiting.push(done),
    );
    const dial = () =>
      new Promise((resolve) => {
        new NodeWebSocket(url, []).onclose = ({ reason }) => resolve(reason);
      });
    const reached = "refused with HTTP 404";

    const first = [dial(), dial()];
    assert.equal(waiting.length, 1);
    waiting.pop()!(null, [{ address: "127.0.0.1", family: 4 }]);
    assert.deepEqual(await Promise.all(first), [reached, reached]);

    const { signal } = t;
    assert.equal((await fetchHead(url, { signal })).status, 404);
    assert.deepEqual(await Promise.all([dial(), dial(), dial()]), [
      reached,
      reached,
      reached,
    ]);
    assert.equal(waiting.length, 1);
  },
);

test(
  "a client gets past an address that refuses it",
  { timeout: 30_000 },
  async (t) => {
    const found = ["127.0.0.1", "127.0.0.2"].map((address) => ({
      address,
      family: 4,
    }));
    let port = 0;
    const attempts: Promise<unknown>[] = [];
    for (const { address } of found) {
      const server = createServer((_, answer) => answer.writeHead(503).end());
      server.on("upgrade", (_, socket) =>
        socket
          .on("error", () => {})
          .end("HTTP/1.1 503 Unavailable\r\nContent-Length: 0\r\n\r\n"),
      );
      attempts.push(once(server, "upgrade"));
      await once(server.listen(port, address), "listening");
      t.after(() => server.close());
      port = (server.address() as AddressInfo).port;
    }
    t.mock.method(
      dns,
      "lookup",
      (_host: string, _options: object, done: (...all: unknown[]) => void) =>
        setImmediate(done, null, found),
    );
    const url = `ws://relays.test:${port}`;
    const connecting = connect(url, { device: "server", token: "t" });
    t.after(async () => (await connecting).close());
    await Promise.all(attempts);
  },
);
