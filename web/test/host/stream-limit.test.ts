/* Many HTTP links in one browser. */
import assert from "node:assert/strict";
import { mock, test, type TestContext } from "node:test";

import { HttpSocket } from "../../src/host/http.js";
import { pass, useClock } from "../kit.js";

const record = (bytes: number): Uint8Array<ArrayBuffer> =>
  Uint8Array.of(0, 0, 0, bytes, ...Buffer.alloc(bytes, "a"));

/** Opens eight links. `held` has the steps of the requests that stay open. */
async function openLinks(t: TestContext, nextHopProtocol: string) {
  const relay = { held: [] as string[], hasMessage: false };
  const headers = { "content-type": "application/x-baton" };
  useClock();
  Object.assign(globalThis, { location: {} });
  t.mock.method(performance, "getEntriesByType", () => [
    { name: "http://one/ws", nextHopProtocol },
  ]);
  t.mock.method(globalThis, "fetch", async (url: string, init: RequestInit) => {
    const [step, , from] = url.split("step=")[1].split(".");
    if (
      step == "open" ||
      step == "close" ||
      (relay.hasMessage && from == "0")
    ) {
      return new Response(record(48), { headers });
    }
    relay.held.push(step);
    const body = new ReadableStream({
      start(stream) {
        stream.enqueue(record(0));
        init.signal!.onabort = () => {
          relay.held.splice(relay.held.indexOf(step), 1);
          stream.error(init.signal!.reason);
        };
      },
    });
    return new Response(body, { headers });
  });
  const links: HttpSocket[] = [];
  t.after(() => {
    links.forEach((link) => link.close());
    mock.timers.reset();
  });
  while (links.length < 8) {
    links.push(new HttpSocket("ws://one/ws"));
    await pass(50);
  }
  await pass(500);
  return { relay, links };
}

test("three links stream, and the others poll briefly", async (t) => {
  const { relay, links } = await openLinks(t, "http/1.1");
  const streams = () => relay.held.filter((step) => step == "read").length;
  assert.equal(streams(), 3);
  assert.ok(relay.held.length < 6, `${relay.held}`);

  links[0].close();
  await pass(1000);
  assert.equal(streams(), 3, "another link takes the place");

  let messages = 0;
  links[7].onmessage = () => messages++;
  relay.hasMessage = true;
  await pass(500);
  assert.equal(messages, 1);
});

test("with HTTP/2, all links stream", async (t) => {
  const { relay } = await openLinks(t, "h2");
  assert.deepEqual(relay.held, Array(8).fill("read"));
});
