import { spawn } from "node:child_process";
import { readFileSync } from "node:fs";
import net from "node:net";
import path from "node:path";

import { freePort } from "../kit/ports.mjs";
import { eventually } from "../kit/wait.mjs";

export const relay = () => ({ forwarded: 1 });

const listening = (port) =>
  eventually(
    `port ${port} is open`,
    () =>
      new Promise((done) => {
        const probe = net.connect(port, "127.0.0.1", () => done(probe.end()));
        probe.on("error", () => done(false));
      }),
  );

/** Starts Redis and two instances. Returns the URL and process of each. */
export async function instances(site) {
  const port = await freePort();
  const redis = spawn(
    "redis-server",
    ["--bind", "127.0.0.1", "--port", String(port), "--save", ""],
    { cwd: site.lab.folder(), stdio: "ignore" },
  );
  site.atEnd(() => redis.kill("SIGKILL"));
  await listening(port);
  const secret = path.join(site.lab.env.DEV_DATA, "secret");
  const one = async () => {
    const env = {
      PORT: await freePort(),
      REDIS_URL: `redis://127.0.0.1:${port}`,
      BATON_SECRET: readFileSync(secret, "utf8"),
    };
    const child = site.spawn("server.mjs", [], { env });
    await listening(env.PORT);
    return { url: `http://127.0.0.1:${env.PORT}/`, child };
  };
  return [await one(), await one()];
}

/** Each port is another instance, and another device. */
export async function panes(site) {
  const [one, two] = await instances(site);
  const alice = `?user=${site.user}`;
  return [
    { title: "Alice, instance 1", url: one.url + alice },
    { title: "Alice, instance 2", url: `${two.url}${alice}&polling` },
    { title: "Bob", url: `${two.url}?user=bob` },
  ];
}
