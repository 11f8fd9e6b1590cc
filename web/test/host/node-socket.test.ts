/* The connections of a Node.js program, which exits only when all have closed. */
import assert from "node:assert/strict";
import { once } from "node:events";
import { createServer, type IncomingMessage } from "node:http";
import type { AddressInfo, Socket } from "node:net";
import { test } from "node:test";

import { connect } from "../../src/node.js";
import { acceptKey } from "../../src/wire/frames.js";

test(
  "a client closes its connection to a relay that has fallen silent",
  { timeout: 30_000 },
  async (t) => {
    const server = createServer((_, answer) => answer.writeHead(404).end());
    await once(server.listen(0, "127.0.0.1"), "listening");
    t.after(() => server.close());
    const url = `ws://127.0.0.1:${(server.address() as AddressInfo).port}`;
    const stop = new AbortController();
    const { signal } = stop;
    const connecting = connect(url, { device: "server", token: "t", signal });
    const [{ headers }, socket] = (await once(server, "upgrade")) as [
      IncomingMessage,
      Socket,
    ];
    t.after(() => socket.destroy());
    const answer = [
      "HTTP/1.1 101 Switching Protocols",
      "Connection: Upgrade",
      "Upgrade: websocket",
      `Sec-WebSocket-Accept: ${acceptKey(headers["sec-websocket-key"]!)}`,
      `Sec-WebSocket-Protocol: ${headers["sec-websocket-protocol"]!.split(",")[0]}`,
    ];
    socket.write(`${answer.join("\r\n")}\r\n\r\n`);
    await once(socket, "data");
    const ended = once(socket.resume(), "end");
    stop.abort();
    await assert.rejects(connecting, { name: "AbortError" });
    await ended;
  },
);

test("a program's own dispatcher carries the connection", async (t) => {
  const key = Symbol.for("undici.globalDispatcher.2");
  assert.ok(WebSocket); // makes Node.js install its default dispatcher
  const nodes = Reflect.get(globalThis, key);
  t.after(() => Reflect.set(globalThis, key, nodes));
  const stop = new AbortController();
  const upgrades: string[] = [];
  class ProxyAgent {
    dispatch({ origin, upgrade }: { origin: string; upgrade?: string }) {
      if (upgrade) {
        upgrades.push(`${origin}`);
        queueMicrotask(() => stop.abort());
      }
      throw new Error("the proxy refuses");
    }
  }
  Reflect.set(globalThis, key, new ProxyAgent());
  const server = createServer().on("upgrade", (_, socket) => {
    socket.destroy();
    stop.abort();
  });
  await once(server.listen(0, "127.0.0.1"), "listening");
  t.after(() => server.close().closeAllConnections());
  const host = `127.0.0.1:${(server.address() as AddressInfo).port}`;
  const { signal } = stop;
  await assert.rejects(connect(`ws://${host}`, { token: "t", signal }));
  assert.deepEqual(upgrades, [`http://${host}`]);
});
