// The extension's service worker and its page. The scenario copies the library
// beside it.
import { connect } from "./whole.js";

globalThis.errors = [];
globalThis.leads = false;

globalThis.start = async (url, token) => {
  const baton = await connect(url, { token, queue: "indexeddb" });
  baton.on("error", (error) => globalThis.errors.push(String(error)));
  baton.lead("user", ({ signal }) => {
    globalThis.leads = true;
    signal.onabort = () => (globalThis.leads = false);
  });
  globalThis.baton = baton;
};

// A message of a page starts a service worker that was stopped.
globalThis.chrome.runtime.onMessage.addListener(() => {});
