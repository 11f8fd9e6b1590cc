import { mkdirSync } from "node:fs";
import path from "node:path";

export function folderOf(site) {
  const folder = path.join(site.lab.env.DEV_DATA, site.user);
  mkdirSync(folder, { recursive: true });
  return folder;
}

export function start(site) {
  site.spawn("editor.mjs", [folderOf(site)]);
}
