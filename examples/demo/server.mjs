// The demo's own server beside the relays, in the role of an application. It
// has the fenced counter, makes tokens, and breaks things on request. It
// listens on loopback only.
//
//   node examples/demo/server.mjs --data .baton/demo --port 7601 --links 7602
//        --secret .baton/secret --nodes n1=7301,n2=7302,n3=7303
//        --relays r1=7401,r2=7402
import { createHmac } from "node:crypto";
import { readFileSync } from "node:fs";
import http from "node:http";
import path from "node:path";
import { parseArgs } from "node:util";

import { FencedCounter } from "./counter.mjs";
import { Links } from "./links.mjs";
import { Machines } from "./machines.mjs";

const CUT_MS = 12000;
const CUT_MAX_MS = 60000;
const TOKEN_S = 3600;
const BODY_MAX = 4096;
const TELL_MS = 150;

const { values: options } = parseArgs({
  options: {
    data: { type: "string", default: ".baton/demo" },
    port: { type: "string", default: "7601" },
    links: { type: "string", default: "7602" },
    secret: { type: "string", default: ".baton/secret" },
    nodes: { type: "string", default: "n1=7301,n2=7302,n3=7303" },
    relays: { type: "string", default: "r1=7401,r2=7402" },
  },
});

/** Converts "a=1,b=2" to {a: 1, b: 2}. */
function ports(list) {
  const pairs = list.split(",").map((one) => one.split("="));
  return Object.fromEntries(pairs.map(([name, port]) => [name, Number(port)]));
}

const relays = ports(options.relays);
const machines = new Machines(path.dirname(options.data), {
  ...ports(options.nodes),
  ...relays,
});
const links = new Links(relays);
const secret = readFileSync(options.secret, "utf8").trim();
const origins = new Set(
  Object.values(relays).flatMap((port) => [
    `http://127.0.0.1:${port}`,
    `http://localhost:${port}`,
  ]),
);

/** One counter per user. */
const counters = new Map();
/** The open pages: {user, response, told}. */
const listeners = new Set();

function counterOf(user = "alice") {
  if (!counters.has(user)) {
    counters.set(user, new FencedCounter());
  }
  return counters.get(user);
}

/**
 * The job of your login service: it knows the user and signs a token. With
 * negative `seconds`, the token has expired. The user may join `room`.
 */
function token({ user, seconds, ns, room }) {
  const part = (value) => Buffer.from(value).toString("base64url");
  const claims = {
    ns,
    sub: user,
    exp: Math.floor(Date.now() / 1000) + seconds,
    baton_rooms: room && { [room]: ["read", "write", "send", "lead"] },
  };
  const text = `${part('{"alg":"HS256","typ":"JWT"}')}.${part(JSON.stringify(claims))}`;
  const signature = createHmac("sha256", secret).update(text);
  return `${text}.${signature.digest("base64url")}`;
}

async function bodyOf(request) {
  let text = "";
  for await (const part of request) {
    text += part;
    if (text.length > BODY_MAX) {
      throw new Error("too long");
    }
  }
  return JSON.parse(text || "{}");
}

const routes = {
  "GET /token": (_body, url) =>
    token({
      user: url.searchParams.get("user") ?? "alice",
      seconds: Number(url.searchParams.get("seconds") ?? TOKEN_S),
      ns: url.searchParams.get("ns") ?? "demo",
      room: url.searchParams.get("room") ?? undefined,
    }),
  "GET /machines": () => machines.all(),
  "GET /wires": (_body, url) => links.count(url.searchParams.get("device")),
  "GET /count": (_body, url) => ({
    ...counterOf(url.searchParams.get("user") ?? undefined),
  }),
  "POST /write": (body) =>
    counterOf(body.user).write(
      {
        writer: String(body.writer),
        epoch: Number(body.epoch),
        leading: body.leading === true,
        sentAt: Number(body.sentAt),
      },
      Date.now(),
    ),
  "POST /kill": async ({ name }) => ({ said: await machines.kill(name) }),
  "POST /cut": async ({ name }) => ({ said: await machines.cut(name, CUT_MS) }),
  "POST /sleep": ({ device, ms = CUT_MS }) => {
    links.set(device, "cut");
    const wake = () => links.set(device, "online");
    setTimeout(wake, Math.min(Number(ms), CUT_MAX_MS));
    return { said: `${device} sleeps for ${ms / 1000} s` };
  },
  "POST /network": ({ device, network }) => {
    if (!["online", "cut", "offline"].includes(network)) {
      throw new Error("network must be online, cut or offline");
    }
    links.set(String(device), network);
    return { said: `${device} is ${network}` };
  },
};

/** Streams the user's counter and the machines to a page. */
function listen(request, response, user) {
  response.writeHead(200, {
    "Content-Type": "text/event-stream",
    "Cache-Control": "no-store",
  });
  const listener = { user, response };
  listeners.add(listener);
  request.on("close", () => {
    listeners.delete(listener);
    // A cut link would never notice that its page has gone.
    links.restore(`${user}.`);
  });
}

async function answer(request, response) {
  const url = new URL(request.url, "http://localhost");
  const origin = request.headers.origin;
  if (origin && !origins.has(origin)) {
    response.writeHead(403).end("this page may not ask the demo's server\n");
    return;
  }
  if (origin) {
    response.setHeader("Access-Control-Allow-Origin", origin);
    response.setHeader("Access-Control-Allow-Headers", "content-type");
  }
  if (request.method === "OPTIONS") {
    response.writeHead(204).end();
    return;
  }
  if (url.pathname === "/events") {
    listen(request, response, url.searchParams.get("user") ?? "alice");
    return;
  }
  const route = routes[`${request.method} ${url.pathname}`];
  if (!route) {
    response.writeHead(404).end("there is no such page\n");
    return;
  }
  try {
    const body = request.method === "POST" ? await bodyOf(request) : {};
    const made = await route(body, url);
    const text = typeof made === "string" ? made : JSON.stringify(made);
    response.writeHead(made.why ? 409 : 200).end(text);
  } catch (error) {
    response.writeHead(400).end(`${error.message}\n`);
  }
}

async function tell() {
  const all = listeners.size > 0 ? await machines.all() : undefined;
  for (const listener of listeners) {
    const counter = { ...counterOf(listener.user), terms: undefined };
    const text = JSON.stringify({ counter, machines: all });
    if (text !== listener.told) {
      listener.told = text;
      listener.response.write(`data: ${text}\n\n`);
    }
  }
  setTimeout(tell, TELL_MS);
}

const server = http.createServer(answer);
server.listen(Number(options.port), "127.0.0.1", () => {
  console.log(`the demo's server is at http://127.0.0.1:${options.port}`);
});
const wires = links.listen(Number(options.links));
void tell();
for (const signal of ["SIGTERM", "SIGINT"]) {
  process.on(signal, () => {
    machines.resumeAll();
    wires.close();
    process.exit(0);
  });
}
