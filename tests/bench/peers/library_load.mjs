// The loads of `./dev bench servers` in Node.js: sdk/node, a bare HTTPS request, and
// ioredis. sides.py writes the plan, and sets the variables of the environment.
//
//     node library_load.mjs leader|verify|bare|get|hold PLAN
import assert from "node:assert/strict";
import { once } from "node:events";
import { readFileSync } from "node:fs";
import https from "node:https";

const [work, path] = process.argv.slice(2);
const plan = JSON.parse(readFileSync(path, "utf8"));

const each = (n, act) =>
  Promise.all(Array.from({ length: n }, (_, at) => act(at)));

async function newClient() {
  const { Baton } = await import("../../../sdk/node/dist/index.js");
  return new Baton();
}

const names = (leader, known) =>
  leader.epoch == known.epoch && leader.holder.device == known.device;

/** Each returns a function that asks about a user, and tells if the answer was right. */
const READS = {
  async leader() {
    const baton = await newClient();
    return async (known) => names(await baton.leader(known.user), known);
  },

  async verify() {
    const baton = await newClient();
    return async ({ user, epoch, claimed }) =>
      (await baton.verify(user, claimed)) === (claimed == epoch);
  },

  bare() {
    const { hostname, port } = new URL(process.env.BATON_RELAYS);
    const options = {
      hostname,
      port,
      method: "POST",
      path: "/v1/leader",
      agent: new https.Agent({ keepAlive: true }),
      headers: {
        authorization: `Bearer ${process.env.BATON_BACKEND_TOKEN}`,
        "content-type": "application/json",
      },
    };
    return (known) =>
      new Promise((resolve, reject) => {
        const request = https.request(options, (answer) => {
          let text = "";
          answer.on("data", (part) => (text += part));
          answer.on("end", () => resolve(names(JSON.parse(text), known)));
        });
        request.on("error", reject).end(JSON.stringify({ user: known.user }));
      });
  },

  async get() {
    const { Redis } = await import("ioredis");
    const { host, port, certificate } = plan.valkey;
    const pem = readFileSync(certificate);
    const redis = new Redis({ host, port, tls: { cert: pem, key: pem } });
    await redis.mset(plan.leaders.flatMap((one) => [one.user, one.device]));
    return async (known) => (await redis.get(known.user)) == known.device;
  },
};

/** Returns the number of calls. Each caller makes at least one. */
async function callFor(seconds, read) {
  const end = performance.now() + 1000 * seconds;
  let calls = 0;
  await each(plan.callers, async () => {
    do {
      const known = plan.leaders[calls++ % plan.leaders.length];
      if (!(await read(known))) {
        assert.fail(`a wrong answer about ${known.user}`);
      }
    } while (performance.now() < end);
  });
  return calls;
}

async function measure(read) {
  await callFor(plan.warm_s, read);
  const [start, before] = [performance.now(), process.cpuUsage()];
  const total = await callFor(plan.seconds, read);
  const { user, system } = process.cpuUsage(before);
  return {
    total,
    per_second: (1000 * total) / (performance.now() - start),
    caller_cpu_us: (user + system) / total,
  };
}

/** Says `held` when each lock is taken or has failed. Counts them when the input ends. */
async function hold() {
  const baton = await newClient();
  const locks = await each(plan.locks, (at) =>
    baton.lock(`lock${process.pid}-${at}`).catch(() => undefined),
  );
  console.log("held");
  await once(process.stdin.resume(), "end");
  return { kept: locks.filter(lasts).length };
}

function lasts(lock) {
  try {
    lock?.check();
    return lock != undefined;
  } catch {
    return false;
  }
}

const result =
  work == "hold" ? await hold() : await measure(await READS[work]());
process.stdout.write(`${JSON.stringify(result)}\n`, () => process.exit());
