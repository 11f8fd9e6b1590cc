/* global chrome */
// The extension's service worker: saves selected text as a note.
import { open } from "./notes.js";

const opened = open();

chrome.runtime.onInstalled.addListener(() => {
  const title = "Save as a note";
  chrome.contextMenus.create({ id: "save", title, contexts: ["selection"] });
});
chrome.contextMenus.onClicked.addListener(async ({ selectionText }) =>
  (await opened).add(selectionText),
);

// Starts this worker again after the browser stopped it, so waiting notes go out.
chrome.alarms.create({ periodInMinutes: 1 });
chrome.alarms.onAlarm.addListener(() => {});
