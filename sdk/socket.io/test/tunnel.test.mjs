// The server's limits and checks, with a plain WebSocket server as the relay.
import assert from "node:assert/strict";
import dns from "node:dns";
import { once } from "node:events";
import net from "node:net";
import { test } from "node:test";

import { attach } from "@baton/socket.io";
import { connect } from "@baton/socket.io/client";
import { Server } from "socket.io";
import { WebSocketServer } from "ws";

import { bare, cable, eventually, listen, serve, socketTo } from "./kit.mjs";

const field = (number, bytes) => [number * 8 + 2, bytes.length, ...bytes];
const hello = (token = "") => field(3, field(3, Buffer.from(token)));
const ECHO = field(4, [8, 1]);
/** 64 KiB in a field that the server doesn't read. */
const LONG = Buffer.from([0x12, 0x80, 0x80, 4, ...Buffer.alloc(65_536)]);

async function start(t, options, host = "127.0.0.1") {
  const relay = new WebSocketServer({ host: "127.0.0.1", port: 0 });
  const links = [];
  relay.on("connection", (ws, { headers }) => {
    const frames = [];
    ws.on("message", (data) => frames.push([...data]));
    links.push({ ws, headers, frames });
  });
  t.after(() => {
    relay.close();
    links.forEach(({ ws }) => ws.terminate());
  });
  await once(relay, "listening");
  const app = await serve(t, {
    relay: `ws://${host}:${relay.address().port}`,
    token: (user) => `for ${user}`,
    ...options,
  });
  return { ...app, links };
}

test("the relay gets only the server's tokens, and each frame once", async (t) => {
  const app = await start(t);
  const page = bare(t, app, "alice");
  await page.open("a");
  const tokens = ["for bob", "for carol"].map((one) => hello(one).slice(2));
  page.send("a", 1, field(3, tokens.flat()));
  page.send("a", 2, ECHO);
  page.send("a", 2, ECHO);
  page.send("a", 3, field(13, field(1, Buffer.from("for bob"))));
  const [{ frames, headers }] = app.links;
  await eventually("three frames", () => frames.length >= 3);
  const renewal = field(13, field(1, Buffer.from("for alice")));
  assert.deepEqual(frames, [hello("for alice"), ECHO, renewal]);
  assert.equal(headers["x-forwarded-for"], "127.0.0.1");
});

test("wrong messages end their tunnel or are ignored", async (t) => {
  const app = await start(t);
  const page = bare(t, app, "alice");
  for (const junk of [null, 7, "who", [], { op: "open", id: {} }, { op: {} }]) {
    page.tell(junk);
  }
  for (const [id, n, bytes, code] of [
    ["no hello", 1, ECHO, 4202],
    ["two hellos", 1, [...hello("for bob"), ...hello("for carol")], 4202],
    ["cut off", 1, hello("abc").slice(0, -1), 4202],
    ["long", 1, Buffer.alloc(75_777), 4204],
    ["gap", 2, hello(), 1006],
  ]) {
    await page.open(id);
    page.send(id, n, bytes);
    assert.equal((await page.next("close", id)).code, code, id);
  }
  page.tell({ op: "open", id: "other", user: "bob" });
  assert.equal((await page.next("close", "other")).code, 4201);
  assert.deepEqual(
    app.links.map(({ frames }) => frames),
    [[], [], [], [], []],
  );
  assert.deepEqual(app.errors, []);
});

test("a socket has few tunnels, and opens them at a limited rate", async (t) => {
  const app = await start(t);
  const page = bare(t, app, "alice");
  for (const id of "abcd") {
    await page.open(id);
  }
  page.tell({ op: "open", id: "e", user: "alice" });
  assert.equal((await page.next("close", "e")).code, 4004);
  await eventually("a refusal", async () => {
    const id = `try ${page.got.length}`;
    page.tell({ op: "close", id: "a" });
    page.tell({ op: "open", id, user: "bob" });
    return /too often/.test((await page.next("close", id)).reason);
  });
  page.socket.disconnect();
  await eventually("all WebSockets close", () =>
    app.links.every(({ ws }) => ws.readyState === ws.CLOSED),
  );
});

test("frames for a slow page wait at the relay", async (t) => {
  const app = await cable(t, await start(t));
  const page = bare(t, app, "alice", { transports: ["polling"] });
  await page.open("a");
  const { conn } = app.io.sockets.sockets.get(page.socket.id);
  let most = 0;
  conn.on(
    "packetCreate",
    () => (most = Math.max(most, conn.writeBuffer.length)),
  );
  app.hold(true);
  for (let i = 0; i < 100; i++) {
    app.links[0].ws.send(LONG);
  }
  await eventually("the server has frames", () => most >= 3);
  app.hold(false);
  await eventually("all frames", () => page.got.length > 100);
  assert.ok(most <= 6, `${most} frames waited`);
});

test("a relay that doesn't read loses its tunnel", async (t) => {
  const app = await start(t);
  const page = bare(t, app, "alice");
  await page.open("a");
  app.links[0].ws.pause();
  page.send("a", 1, hello());
  let n = 1;
  const { code } = await eventually("the tunnel closes", () => {
    page.send("a", ++n, LONG);
    return page.got.find(({ op }) => op === "close");
  });
  assert.equal(code, 4003);
});

test("the app's middlewares don't get the frames", async (t) => {
  const app = await start(t);
  const seen = [];
  app.io.on("connection", (socket) => socket.use(([name]) => seen.push(name)));
  const page = bare(t, app, "alice");
  await page.open("a");
  page.socket.emit("chat");
  await eventually("the app's event", () => seen.length);
  assert.deepEqual(seen, ["chat"]);
});

test("the server learns of its errors, and the page doesn't", async (t) => {
  const app = await start(t, { token: () => Promise.reject(Error("no key")) });
  const page = bare(t, app, "alice");
  page.tell({ op: "open", id: "a", user: "alice" });
  assert.doesNotMatch((await page.next("close", "a")).reason, /key/);
  bare(t, app, { id: 1 }).tell({ op: "who" });
  await eventually("both errors", () => app.errors.length == 2);
  assert.match(app.errors.join(), /no key.*not object/);
});

test("after a relay that fails, a socket takes the next one", async (t) => {
  const failing = [
    (socket) => socket.destroy(),
    (socket) => socket.end("HTTP/1.1 503 Stopping\r\n\r\n"),
    (socket) => socket.resume(), // it never answers
  ].map((fail) =>
    net.createServer((socket) => fail(socket.on("error", () => {}))),
  );
  t.after(() => failing.forEach((server) => server.close()));
  const ports = await Promise.all(failing.map(listen));
  const relay = ports.map((port) => `ws://127.0.0.1:${port}`);
  const app = await start(t, { relay });
  const page = bare(t, app, "alice");
  for (const id of "abc") {
    page.tell({ op: "open", id, user: "alice" });
    assert.equal((await page.next("close", id)).code, 1006);
  }
  const named = app.errors.map(({ message }) => message.split(/: | /)[1]);
  assert.deepEqual(named.sort(), relay.sort());
});

test("a look-up that outlasts its tunnel serves the next ones", async (t) => {
  const app = await start(t, {}, "relay.test");
  const page = bare(t, app, "alice");
  const waiting = [];
  t.mock.method(dns, "lookup", (_host, _options, done) => waiting.push(done));
  page.tell({ op: "open", id: "a", user: "alice" });
  await page.next("close", "a");
  waiting.pop()(null, [{ address: "127.0.0.1", family: 4 }]);
  await page.open("b");
  await page.open("c");
  assert.equal(waiting.length, 1, "one look-up runs at a time");
});

test("a page's status says that its socket has no user", async (t) => {
  t.mock.method(console, "warn", () => {});
  const app = await start(t);
  const client = await connect(socketTo(t, app, undefined));
  t.after(() => client.close());
  await eventually("the reason", () =>
    /knows no user/.test(client.debug.snapshot().status.reason),
  );
  assert.equal(app.links.length, 0);
});

test("attach() refuses wrong options", () => {
  const good = { relay: "ws://127.0.0.1:1", user: () => "", secret: "s" };
  for (const [wrong, says] of [
    [{ relay: [] }, /`relay`/],
    [{ relay: "relay:7401" }, /`relay`/],
    [{ user: "alice" }, /`user`/],
    [{ secret: undefined }, /`secret`/],
    [{ token: () => "" }, /either/],
  ]) {
    assert.throws(() => attach(new Server(), { ...good, ...wrong }), says);
  }
  assert.throws(
    () => attach(new Server(), good).fence({}, "a", "tab"),
    /scope/,
  );
});
