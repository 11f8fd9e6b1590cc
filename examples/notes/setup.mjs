// Packs the extension: this folder with the library, and the app's address.
import { createHash } from "node:crypto";
import { cpSync, readFileSync, realpathSync, writeFileSync } from "node:fs";
import path from "node:path";

import { EXAMPLES, LIBRARY } from "../kit/files.mjs";

export let extension;

/** Chromium derives an unpacked extension's ID from its folder. */
const idOf = (folder) =>
  [...createHash("sha256").update(folder).digest("hex").slice(0, 32)]
    .map((digit) => "abcdefghijklmnop"[parseInt(digit, 16)])
    .join("");

export function relay(site) {
  extension = realpathSync(site.lab.folder());
  const to = (name) => path.join(extension, name);
  cpSync(site.folder, extension, { recursive: true });
  cpSync(path.join(LIBRARY, "whole.js"), to("baton/whole.js"));
  cpSync(path.join(EXAMPLES, "kit/base.css"), to("base.css"));
  const manifest = readFileSync(to("manifest.json"), "utf8");
  writeFileSync(
    to("manifest.json"),
    manifest.replaceAll("https://app.example/", site.phone.url),
  );
  return { origin: `http://127.0.0.1:*,chrome-extension://${idOf(extension)}` };
}

export function start({ laptop }) {
  console.log(`The backend's copy: ${laptop.url}api/notes`);
  console.log(`For "Load unpacked" in chrome://extensions: ${extension}`);
}
