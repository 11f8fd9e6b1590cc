/* Servers to compare baton-relay with; load_group.c is their client.
 *
 *   node --expose-gc tests/bench/rivals.mjs ws|socket.io [CERTIFICATE_AND_KEY]
 *
 * prints its port. For each line on stdin, it collects its garbage and answers.
 * Socket.IO servers with the same REDIS_URL share their groups.
 *
 * Both servers are minimal. A client's first message names its group, and its
 * later messages go to the group's other clients. There is no authentication
 * and no leader. */
import { readFileSync } from "node:fs";
import { createServer } from "node:http";
import { createServer as createSecureServer } from "node:https";

import { Server } from "socket.io";
import { WebSocketServer } from "ws";

function serveWs(server) {
  const groups = new Map();
  new WebSocketServer({ server }).on("connection", (socket) => {
    socket.once("message", (name) => {
      const key = name.toString();
      const group = groups.get(key) ?? new Set();
      groups.set(key, group.add(socket));
      socket.on("message", (data) => {
        for (const other of group) {
          if (other !== socket) {
            other.send(data, { binary: false });
          }
        }
      });
      socket.on("close", () => group.delete(socket));
      socket.send("welcome");
    });
  });
}

async function redisAdapter(url) {
  const { createAdapter } = await import("@socket.io/redis-adapter");
  const { createClient } = await import("redis");
  const connect = () => createClient({ url }).connect();
  return createAdapter(await connect(), await connect());
}

async function serveSocketIo(server) {
  const io = new Server(server, { transports: ["websocket"] });
  if (process.env.REDIS_URL) {
    io.adapter(await redisAdapter(process.env.REDIS_URL));
  }
  io.on("connection", (socket) => {
    // Saves memory, as the documentation of Socket.IO advises.
    socket.conn.request = null;
    socket.on("join", (group, joined) => {
      socket.join(group);
      socket.on("say", (data) => socket.to(group).emit("said", data));
      joined();
    });
  });
}

const [kind, certificate] = process.argv.slice(2);
const pem = certificate && readFileSync(certificate);
const server = pem
  ? createSecureServer({ cert: pem, key: pem })
  : createServer();
const kinds = { ws: serveWs, "socket.io": serveSocketIo };
await kinds[kind](server);
server.listen(0, "127.0.0.1", 4096, () => console.log(server.address().port));
process.stdin.on("data", () => {
  globalThis.gc();
  console.log("{}");
});
