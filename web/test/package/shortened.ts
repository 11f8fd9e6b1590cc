import { readFileSync } from "node:fs";

/** The property names that the build shortens. */
export const long = /LONG = `([^`]*)`/
  .exec(readFileSync("web/short.mjs", "utf8"))![1]
  .trim()
  .split(/\s+/);
