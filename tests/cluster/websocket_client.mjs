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
  async function waitFor(field) {
    for (;;) {
      const got = JSON.parse((await messages.next()).value[0]);
      if (field in got) return got[field];
    }
  }
  await once(page, "open");
  page.send(plan.hello);
  await waitFor("grant");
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
