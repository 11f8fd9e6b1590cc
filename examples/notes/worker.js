// The page's service worker: opens the app offline, and syncs without a page.
import { open } from "./notes.js";

const FILES = "/ app.js notes.js baton/whole.js base.css style.css".split(" ");

self.oninstall = (event) =>
  event.waitUntil(caches.open("app").then((cache) => cache.addAll(FILES)));

self.onfetch = (event) =>
  event.respondWith(
    fetch(event.request).catch(() => caches.match(event.request)),
  );

// Connecting is enough: Baton sends the edits that closed pages have left, and
// this worker leads if no tab does. The browser repeats a sync that fails.
async function sync() {
  const { baton, isStored } = await open();
  for (let tries = 0; tries < 60; tries++) {
    await new Promise((done) => setTimeout(done, 500));
    if (await isStored().catch(() => false)) return baton.close();
  }
  await baton.close();
  throw new Error("the notes haven't reached the backend");
}
self.onsync = (event) => event.waitUntil(sync());
