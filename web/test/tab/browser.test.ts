import assert from "node:assert/strict";
import { after, before, test } from "node:test";

import { Chromium, chromium, type Browser, type Page } from "../chromium.js";
import { FakeRelay } from "../server.js";

const PAGE = `<!doctype html><title>tab</title><script type="module">
const query = new URLSearchParams(location.search);
const { connect } = await import(query.get("from") ?? "/baton/client.js");
const transports = query.get("by")?.split(",");
globalThis.terms = [];
globalThis.messages = [];
const relays = (query.get("relays") ?? "").split("-");
const baton = await connect(relays.map((path) => new URL(path, location.origin).href), {
  device: query.get("device"), tab: query.get("tab"), transports,
  queue: query.get("queue") ?? undefined,
  scope: query.get("scope") ?? undefined,
  token: query.get("token") ?? query.get("device"),
});
baton.lead("user", (term) => void terms.push(term));
baton.on("message", (message) => messages.push(message));
globalThis.baton = baton;
</script>`;

const options = { skip: chromium ? false : "needs Chromium" };
let relay: FakeRelay;
let browser: Browser;
let url: string;

before(async () => {
  if (chromium) {
    relay = new FakeRelay(PAGE);
    url = await relay.start();
    // Separate processes, so that the crash of one page doesn't affect others.
    browser = new Chromium({
      disabled: ["ProcessPerSiteUpToMainFrameThreshold"],
      aliases: ["app.test"],
    });
  }
});
after(async () => {
  relay?.stop();
  await browser?.close();
});

const open = async (by: string, device: string, tab: string): Promise<Page> => {
  const page = await browser.open(
    `${url}/?by=${by}&device=${device}&tab=${tab}`,
  );
  await page.until("!!globalThis.baton?.debug.snapshot().session");
  return page;
};
const leads = (page: Page): Promise<boolean> =>
  page.evaluate("terms.some((term) => !term.signal.aborted)");
const median = (list: number[]): number =>
  [...list].sort((a, b) => a - b)[list.length >> 1];

test(
  "tab: a host that freezes without a goodbye is soon replaced, and loses its session",
  options,
  async () => {
    const first = await open("tab", "mute", "mute-a");
    const second = await open("tab", "mute", "mute-b");
    const [line] = [...relay.lines].filter(({ device }) => device == "mute");
    await second.activate();
    await first.until("document.hidden");
    await first.evaluate(
      `addEventListener("freeze", (event) => event.stopImmediatePropagation(), true)`,
    );
    const mark = relay.log.length;
    const before = line.pings;
    await first.freeze();
    await second.until("terms.some((term) => !term.signal.aborted)");
    const pings = line.pings - before;
    assert.ok(pings < 15, `it led after ${pings} pings`);
    const told = relay.log.slice(mark).map(({ text }) => text);
    assert.ok(!told.includes("mute-a opened"), told.join());
    await first.close();
    await second.close();
  },
);

test(
  "tab: the next host doesn't take a reloaded leader for a crashed one",
  options,
  async () => {
    const first = await open("tab", "reload", "again");
    const second = await open("tab", "reload", "other");
    await second.until("baton.debug.snapshot().pings > 1");
    const mark = relay.log.length;
    await first.evaluate("void setTimeout(() => location.reload())");
    await relay.saw("other leads user", mark);
    await relay.saw("again opened", mark);
    await first.until("!!globalThis.baton?.debug.snapshot().session");
    const told = relay.log.slice(mark).map(({ text }) => text);
    assert.deepEqual(
      told.filter((text) => text.startsWith("again")),
      ["again left", "again opened"],
    );
    await first.close();
    await second.close();
  },
);

for (const by of ["worker", "tab"]) {
  test(
    `${by}: a tab's name becomes free when the tab crashes, not earlier`,
    options,
    async () => {
      const device = `${by}-names`;
      const host = await open(by, device, "first");
      const mail = await open(by, device, "mail");
      const other = await open(by, device, "mail");
      assert.match(await other.evaluate("baton.tab"), /^mail-/);
      assert.equal(await mail.evaluate("baton.tab"), "mail");
      assert.equal(
        await mail.evaluate("baton.debug.snapshot().status.state"),
        "online",
      );
      const mark = relay.log.length;
      mail.kill();
      await relay.saw("mail left", mark);
      const again = await open(by, device, "mail");
      assert.equal(await again.evaluate("baton.tab"), "mail");
      await Promise.all([host, mail, other, again].map((page) => page.close()));
    },
  );

  test(
    `${by}: four tabs share a connection and a leader; if it closes or crashes, the next one leads`,
    options,
    async (t) => {
      const from = relay.log.length;
      const lines = () =>
        [...relay.lines].filter(({ device }) => device == by).length;
      const names = ["a", "b", "c", "d"].map((name) => `${by}-${name}`);
      const pages = [];
      for (const name of names) {
        pages.push(await open(by, by, name));
      }
      assert.equal(lines(), 1);
      const leading = await Promise.all(pages.map(leads));
      assert.deepEqual(leading, [true, false, false, false]);

      let mark = relay.log.length;
      let start = performance.now();
      await pages[0].close();
      const closed = await relay.saw(`${names[1]} leads user`, mark);
      t.diagnostic(`close to grant: ${(closed - start).toFixed(1)} ms`);
      await pages[1].until("terms.some((term) => !term.signal.aborted)");
      assert.equal(lines(), 1);

      mark = relay.log.length;
      start = performance.now();
      pages[1].kill();
      const crashed = await relay.saw(`${names[2]} leads user`, mark);
      t.diagnostic(`crash to grant: ${(crashed - start).toFixed(1)} ms`);
      await pages[2].until("terms.some((term) => !term.signal.aborted)");

      await Promise.all(pages.slice(2).map((page) => page.close()));
      await relay.saw("disconnected", mark);
      const opened = relay.log
        .slice(from)
        .filter(({ text }) => text == "connected");
      t.diagnostic(`${opened.length} connections`);
    },
  );

  test(
    `${by}: a frozen tab says goodbye and returns as a follower`,
    options,
    async (t) => {
      const first = await open(by, `${by}2`, `${by}-f1`);
      const second = await open(by, `${by}2`, `${by}-f2`);
      await second.activate();
      await first.until("document.hidden");
      const mark = relay.log.length;
      const start = performance.now();
      await first.freeze();
      const next = await relay.saw(`${by}-f2 leads user`, mark);
      t.diagnostic(`freeze to grant: ${(next - start).toFixed(1)} ms`);
      await second.until("terms.some((term) => !term.signal.aborted)");
      await first.resume();
      await relay.saw(`${by}-f1 opened`, mark);
      assert.equal(await leads(first), false);
      assert.equal(await leads(second), true);
      await first.until("baton.debug.snapshot().session");
      if (by == "tab") {
        // It has a lock again, so its crash is noticed. (A SharedWorker would
        // die with it.)
        const back = relay.log.length;
        first.kill();
        await relay.saw(`${by}-f1 left`, back);
      }
      await first.close();
      await second.close();
    },
  );

  test(`${by}: requests to a crashed host get an answer`, options, async () => {
    const first = await open(by, `${by}5`, `${by}-h1`);
    const second = await open(by, `${by}5`, `${by}-h2`);
    relay.deaf = true;
    const mark = relay.log.length;
    await second.evaluate(`void baton.send("all", 1).then(
        () => (globalThis.answer = "OK"),
        ({ status }) => (globalThis.answer = status),
      )`);
    await relay.saw("lost", mark);
    first.kill();
    await second.until("globalThis.answer");
    relay.deaf = false;
    assert.equal(await second.evaluate("answer"), "UNKNOWN");
    await second.evaluate(`baton.send("all", 2)`);
    await second.close();
  });

  test(
    `${by}: a page restored from the cache is a tab again`,
    options,
    async () => {
      const first = await open(by, `${by}3`, `${by}-c1`);
      const second = await open(by, `${by}3`, `${by}-c2`);
      const mark = relay.log.length;
      await first.evaluate(`location.href = "/away"`);
      await relay.saw(`${by}-c2 leads user`, mark);
      await first.until(`location.pathname == "/away"`);
      await first.evaluate("history.back()");
      await relay.saw(`${by}-c1 opened`, mark);
      await first.until("!!globalThis.baton?.debug.snapshot().session");
      assert.equal(await leads(first), false);
      await first.close();
      await second.close();
    },
  );

  test(
    `${by}: tabs of a device reach each other without the relay`,
    options,
    async (t) => {
      const first = await open(by, `${by}4`, `${by}-m1`);
      const second = await open(by, `${by}4`, `${by}-m2`);
      await second.evaluate(
        `baton.on("message", ({ tab, data }) => baton.send({ tab }, data))`,
      );
      const mark = relay.log.length;
      const times = await first.evaluate<number[]>(`(async () => {
      const times = [];
      for (let n = 0; n < 300; n++) {
        const start = performance.now();
        await new Promise((done) => {
          const off = baton.on("message", ({ data }) => data == n && (off(), done()));
          baton.send({ tab: "${by}-m2" }, n);
        });
        times.push((performance.now() - start) / 2);
      }
      return times.sort((a, b) => a - b);
    })()`);
      assert.ok(!relay.log.slice(mark).some(({ text }) => text == "relayed"));
      t.diagnostic(
        `tab to tab: p50 ${median(times).toFixed(2)} ms, p99 ${times[297].toFixed(2)} ms`,
      );
      await first.close();
      await second.close();
    },
  );
}

test("tab: the next host connects to the same relay", options, async () => {
  const by = "tab&relays=a-b-c-d-e-f-g-h-i-j";
  const first = await open(by, "same", "same-a");
  const second = await open(by, "same", "same-b");
  const path = () =>
    [...relay.lines].find(({ device }) => device == "same")!.path;
  const before = path();
  await second.until("baton.debug.snapshot().pings");
  const mark = relay.log.length;
  await first.close();
  await relay.saw("same-b resumed", mark);
  assert.equal(path(), before);
  await second.close();
});

test(
  "a tab that closes just after a reconnect isn't taken for a crashed one",
  options,
  async () => {
    const first = await open("worker", "soon", "soon-a");
    const second = await open("worker", "soon", "soon-b");
    const mark = relay.log.length;
    relay.leave();
    await relay.saw("disconnected", mark);
    relay.comeBack();
    await relay.saw("soon-a resumed", mark);
    await relay.saw("soon-b resumed", mark);
    await first.close();
    await relay.saw("soon-b leads user", mark);
    // By then, the worker has the locks, too.
    await second.evaluate("navigator.locks.query()");
    await second.evaluate("baton.debug.ping()");
    const told = relay.log.slice(mark).map(({ text }) => text);
    assert.ok(!told.includes("soon-a opened"), told.join());
    await second.close();
  },
);

/** Opens a page that stores its messages, and disconnects it. */
async function openOffline(device: string, tab: string): Promise<Page> {
  const page = await open("worker&queue=indexeddb", device, tab);
  relay.leave();
  await page.until(`baton.debug.snapshot().status.state == "offline"`);
  return page;
}

test(
  "messages sent while offline outlive the page, and are sent once, in order",
  options,
  async () => {
    const author = await openOffline("draft", "draft-a");
    await author.evaluate(`(async () => {
      for (const n of [1, 2, 3]) await baton.send("all", n);
    })()`);
    await author.close();
    relay.comeBack();
    const reader = await open("worker", "reader&token=draft", "reader-a");
    const mark = relay.log.length;
    const pages = [];
    for (const tab of ["draft-b", "draft-c"]) {
      pages.push(await open("worker&queue=indexeddb", "draft", tab));
    }
    await reader.until("messages.length == 3");
    assert.deepEqual(
      await reader.evaluate("messages.map(({ data }) => data)"),
      [1, 2, 3],
    );
    const relayed = relay.log
      .slice(mark)
      .filter(({ text }) => text == "relayed");
    assert.equal(relayed.length, 3);
    await Promise.all([reader, ...pages].map((page) => page.close()));
  },
);

test("a new message doesn't overtake stored ones", options, async () => {
  const author = await openOffline("turn", "turn-a");
  await author.evaluate(`(async () => {
    for (const n of [1, 2, 3]) await baton.send("all", n);
    baton.on("status", ({ state }) => state == "online" && baton.send("all", 4));
  })()`);
  relay.comeBack();
  await author.until("baton.debug.snapshot().messages.sent == 4");
  assert.deepEqual(relay.relayed.slice(-4), ["1", "2", "3", "4"]);
  await author.close();
});

test(
  "one user's offline messages aren't sent as the next user's",
  options,
  async () => {
    const author = await openOffline("shared&token=alice", "shared-a");
    await author.evaluate(`baton.send("all", "by alice")`);
    await author.close();
    relay.comeBack();
    const [forAlice, forBob] = await Promise.all(
      ["alice", "bob"].map((user) =>
        open("worker", `${user}-reader&token=${user}`, user),
      ),
    );
    const keeps = "worker&queue=indexeddb";
    const bob = await open(keeps, "shared&token=bob", "shared-b");
    await bob.evaluate(`baton.send("all", "by bob")`);
    await forBob.until("messages.length");
    assert.equal(await forBob.evaluate("messages[0].data"), "by bob");
    await bob.close();
    const alice = await open(keeps, "shared&token=alice", "shared-c");
    await forAlice.until("messages.length");
    assert.equal(await forAlice.evaluate("messages[0].data"), "by alice");
    await Promise.all([forAlice, forBob, alice].map((page) => page.close()));
  },
);

test(
  "a new login after a logout gets its own connection",
  options,
  async () => {
    const page = await open("worker", "login&token=alice", "login-a");
    await page.evaluate(`(async () => {
      await baton.close();
      const { connect } = await import("/baton/client.js");
      globalThis.baton = await connect("/", { device: "login", token: "bob" });
    })()`);
    await page.until("baton.debug.snapshot().session");
    assert.equal(
      await page.evaluate("baton.debug.snapshot().status.user"),
      "acme/bob",
    );
    await page.close();
  },
);

test(
  "a message that a relay can't take yet is sent again later",
  options,
  async () => {
    const reader = await open("worker", "reader&token=early", "reader-e");
    const author = await openOffline("early", "early-a");
    await author.evaluate(`baton.send("all", 1)`);
    relay.unready = 2;
    relay.comeBack();
    await reader.until("messages.length == 1");
    assert.equal(relay.unready, 0);
    await Promise.all([reader, author].map((page) => page.close()));
  },
);

test(
  "offline messages are kept until the relay has answered them",
  options,
  async () => {
    const author = await openOffline("kept", "kept-a");
    await author.evaluate(`(async () => {
      for (const n of [1, 2, 3]) await baton.send("all", n);
    })()`);
    relay.deaf = true;
    const mark = relay.log.length;
    relay.comeBack();
    await relay.saw("lost", mark);
    await author.close();
    relay.deaf = false;
    const reader = await open("worker", "reader&token=kept", "reader-b");
    const next = await open("worker&queue=indexeddb", "kept", "kept-b");
    await reader.until("messages.length == 3");
    assert.deepEqual(
      await reader.evaluate("messages.map(({ data }) => data)"),
      [1, 2, 3],
    );
    await Promise.all([reader, next].map((page) => page.close()));
  },
);

test(
  "a message that is being stored during a reconnect is sent, too",
  options,
  async () => {
    const author = await openOffline("late", "late-a");
    await author.evaluate(`baton.send("all", 1)`);
    // Keep the storage busy until there's a connection.
    await author.evaluate(`(async () => {
      const opening = indexedDB.open("baton-store");
      await new Promise((done) => (opening.onsuccess = done));
      const store = opening.result.transaction("records", "readwrite").objectStore("records");
      const spin = () => (store.count().onsuccess = () => globalThis.free || spin());
      spin();
      void baton.send("all", 2);
    })()`);
    const mark = relay.log.length;
    relay.comeBack();
    await author.until(`baton.debug.snapshot().status.state == "online"`);
    await author.evaluate("globalThis.free = true");
    await relay.saw("relayed", mark);
    const first = relay.log.findIndex(
      ({ text }, at) => at >= mark && text == "relayed",
    );
    await relay.saw("relayed", first + 1, 20_000);
    await author.close();
  },
);

/* The page's origin, the library's origin, how two tabs connect, and the number
 * of connections. */
const places = [
  {
    title: "the library comes from another origin",
    host: "localhost",
    from: "127.0.0.1",
    transport: "tab",
    connections: 1,
  },
  {
    title: "no HTTPS",
    host: "app.test",
    transport: "worker",
    connections: 1,
  },
  {
    title: "no HTTPS, and no worker",
    host: "app.test",
    transports: ["tab", "own"],
    transport: "own",
    connections: 2,
  },
];
for (const { title, host, from, connections, ...way } of places) {
  test(`${title}: ${way.transport}`, options, async () => {
    const { port } = new URL(url);
    const query = new URLSearchParams({ device: title });
    if (from) {
      query.set("from", `http://${from}:${port}/baton/client.js`);
    }
    if (way.transports) {
      query.set("by", way.transports.join());
    }
    const pages: Page[] = [];
    for (const tab of ["a", "b"]) {
      const name = `${way.transport}-${host}-${tab}`;
      const page = await browser.open(
        `http://${host}:${port}/?${query}&tab=${name}`,
      );
      await page.until("!!globalThis.baton?.debug.snapshot().session");
      const by = "baton.debug.snapshot().status.transport";
      assert.equal(await page.evaluate(by), way.transport);
      pages.push(page);
    }
    assert.deepEqual(await Promise.all(pages.map(leads)), [true, false]);
    const lines = [...relay.lines].filter(({ device }) => device == title);
    assert.equal(lines.length, connections);
    await pages[0].close();
    await pages[1].until("terms.some((term) => !term.signal.aborted)");
    await pages[1].close();
  });
}

test(
  "the panel shows the leader, also by keyboard and in a low window",
  options,
  async () => {
    const page = await open("worker", "panel", "panel-a");
    await page.until("terms.length");
    await page.send("Emulation.setDeviceMetricsOverride", {
      width: 400,
      height: 240,
      deviceScaleFactor: 1,
      mobile: false,
    });
    await page.evaluate(`import("/baton/panel.js").then(() => {
    const panel = document.createElement("baton-panel");
    panel.setAttribute("corner", "");
    panel.baton = baton;
    document.body.append(panel);
    globalThis.inside = panel.shadowRoot;
  })`);
    const unfolded = `inside.querySelector("details").open`;
    assert.equal(await page.evaluate(unfolded), false);
    await page.activate();
    for (const key of ["Tab", "Enter"]) {
      const text = key == "Enter" ? "\r" : undefined;
      await page.send("Input.dispatchKeyEvent", { type: "keyDown", key, text });
      await page.send("Input.dispatchKeyEvent", { type: "keyUp", key });
    }
    await page.until(unfolded);
    await page.until(
      `[...inside.querySelectorAll(".mine b")].some((b) => b.textContent == "♛ this tab")`,
    );
    const top = `inside.querySelector("summary").getBoundingClientRect().top`;
    assert.ok((await page.evaluate<number>(top)) >= 0);
    await page.close();
  },
);
