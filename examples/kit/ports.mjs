// Picks ports for servers that run as separate processes.
//
// A port must stay reserved while its server starts or is down. So a process
// reserves a block of ten TCP ports by binding the UDP port with the block's
// first number. tests/cluster/ports.py follows the same convention.
import { randomInt } from "node:crypto";
import dgram from "node:dgram";
import { once } from "node:events";
import net from "node:net";

const BLOCK = 10;
const TRIES = 1000;
/* The ports of `baton dev` lie in these blocks, plus its offset. */
const DEV_BLOCKS = [7100, 7200, 7300, 7400, 7500, 7600];

const unused = [];
const randomBlock = (from, to) => BLOCK * randomInt(from / BLOCK, to / BLOCK);
const portsOf = (first) => Array.from({ length: BLOCK }, (_, i) => first + i);

/** Reserves a block. Returns false if it is reserved or partly in use. */
async function reserve(first) {
  const reservation = dgram.createSocket("udp4").unref();
  try {
    await once(reservation.bind(first, "127.0.0.1"), "listening");
    for (const port of portsOf(first)) {
      const probe = net.createServer();
      await once(probe.listen(port, "127.0.0.1"), "listening");
      await once(probe.close(), "close");
    }
    return true;
  } catch {
    reservation.close();
    return false;
  }
}

/**
 * Returns a port above those that Linux gives to outgoing connections.
 * @returns {Promise<number>}
 */
export async function freePort() {
  for (let tries = 0; tries < TRIES; tries++) {
    if (unused.length > 0) {
      return unused.pop();
    }
    const first = randomBlock(61000, 65400);
    if (await reserve(first)) {
      unused.push(...portsOf(first));
    }
  }
  throw new Error("no port is free");
}

/** Returns DEV_PORT_OFFSET if its ports are free, else a random offset. */
export async function freeOffset() {
  const given = Number(process.env.DEV_PORT_OFFSET ?? 0);
  for (let tries = 0; tries < TRIES; tries++) {
    const offset = given && tries === 0 ? given : randomBlock(3000, 24000);
    const blocks = DEV_BLOCKS.map((first) => reserve(first + offset));
    if ((await Promise.all(blocks)).every(Boolean)) {
      return offset;
    }
  }
  throw new Error("no port offset is free");
}
