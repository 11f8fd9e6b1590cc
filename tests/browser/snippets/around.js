// The variables that the manual's snippets assume, and those of their tests.
// page.mjs has set `namespace`, `token` and `needsClient`.
import { connect } from "/baton/client.js";

const { namespace, token, needsClient } = globalThis;
const url = location.origin;

/** By name of an app's function: the first argument of each of its calls. */
const calls = (globalThis.calls = {});
for (const name of "sync save notify toast reload alert confirm".split(" ")) {
  globalThis[name] = (first) => (calls[name] ??= []).push(first);
}
console.log = (...words) => (calls.log ??= []).push(words.join(" "));

/** @param {Record<string, string>} claims */
async function sign(claims) {
  const query = new URLSearchParams({ ns: namespace, ...claims });
  return (await fetch(`/token?${query}`)).text();
}

/** @param {() => unknown} condition an exception counts as false */
async function until(condition) {
  const holds = async () => condition();
  while (!(await holds().catch(() => false))) {
    await new Promise((done) => setTimeout(done, 10));
  }
}

/** Gives a client or a room the fields `heard` and `devices`. */
async function listen(client) {
  client.heard = [];
  client.on("message", ({ data }) => client.heard.push(data));
  client.on("presence", ({ devices }) => (client.devices = devices));
  await until(() => client.debug.snapshot().session);
  return client;
}

/**
 * Connects another device. Its `late(mine, first)` makes the write `mine`, which
 * reaches the relay only after `first` has ended.
 * @param {string} name @param {string} sub its user @param {object} options
 */
async function device(name, sub = "alice", options = {}) {
  let held;
  class Delayed extends WebSocket {
    send(data) {
      return held ? held.push(() => super.send(data)) : super.send(data);
    }
  }
  const client = await connect(url, {
    token: await sign({ sub }),
    device: name,
    scope: name,
    transports: ["own"],
    webSocket: Delayed,
    ...options,
  });
  client.late = async (mine, first) => {
    held = [];
    const written = mine();
    await first();
    held.forEach((send) => send());
    held = undefined;
    await written;
  };
  return listen(client);
}

/** @param {string} route of /v1/ @param {object} body */
async function backend(route, body) {
  const bearer = await sign({ baton_scope: "baton:backend" });
  const answer = await fetch(`/v1/${route}`, {
    method: "POST",
    headers: { authorization: `Bearer ${bearer}` },
    body: JSON.stringify(body),
  });
  if (!answer.ok) {
    throw new Error(await answer.text());
  }
  return answer.json();
}

Object.assign(globalThis, { connect, url, until, listen, device, backend });
globalThis.text = () => document.querySelector("main").textContent;
globalThis.phone = await device("phone");
if (needsClient) {
  const baton = (globalThis.baton = await connect(url, { token }));
  await until(() => baton.debug.snapshot().session);
}
