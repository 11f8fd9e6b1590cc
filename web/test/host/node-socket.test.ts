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
