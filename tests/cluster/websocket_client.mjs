// A page made of npm's ws, for websocket_rules_test.py.
import { on, once } from "node:events";
import { readFileSync } from "node:fs";
import { createRequire } from "node:module";
import { json } from "node:stream/consumers";

const WebSocket = createRequire(new URL("../bench/", import.meta.url))("ws");

async function visit(plan) {
  const page = new WebSocket(plan.url, ["other", "baton.v1.json"], {
    perMessageDeflate: plan.compress && { threshold: 0 },
    ca: plan.authority ? readFileSync(plan.authority) : undefined,
  });
  const messages = on(page, "message");
  const next = async () => JSON.parse((await messages.next()).value[0]);
  async function waitFor(field) {
    for (;;) {
      const got = await next();
      if (field in got) return got[field];
    }
  }
  await once(page, "open");
  page.send(plan.hello);
  // A message reaches a tab once the relay has its session, and sees it in the
  // group. Either can come first.
  for (let opened, seen; !(opened && seen);) {
    const got = await next();
    opened ||= got.state?.tab == 2;
    seen ||= got.view?.devices?.some((device) => device.tabs == 2);
  }
  page.send(plan.send.slice(0, 999), { fin: false });
  page.send(plan.send.slice(999));
  const { data } = await waitFor("delivery");
  page.ping("there?");
  await once(page, "pong");
  page.close(1000);
  const [code] = await once(page, "close");
  return { data, code };
}

const results = [];
for (const plan of await json(process.stdin)) results.push(await visit(plan));
console.log(JSON.stringify(results));
