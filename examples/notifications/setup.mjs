import { randomBytes } from "node:crypto";
import { writeFileSync } from "node:fs";
import path from "node:path";

export function relay(site) {
  const file = path.join(site.lab.env.DEV_DATA, "webhook-secret");
  process.env.WEBHOOK_SECRET = randomBytes(32).toString("hex");
  writeFileSync(file, process.env.WEBHOOK_SECRET, { mode: 0o600 });
  return {
    "webhook-url": `${site.laptop.url}api/webhook`,
    "webhook-secret-file": file,
  };
}
