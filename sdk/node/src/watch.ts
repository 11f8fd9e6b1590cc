import { BatonError } from "./errors.js";
import { type Exchange, type Refusal, type Relays, Route } from "./relays.js";
import type { Change, WatchEvent, WatchOptions } from "./types.js";
import { decode } from "./wire.js";

/** A relay sends a line each second, and refuses a stream within 6 s. */
const SILENCE_MS = 5000;
const START_MS = 7000;

/** Yields the fields of each complete block, until the stream fails. */
async function* blocks(stream: Exchange): AsyncGenerator<Map<string, string>> {
  for (let rest = "", piece; (piece = await stream.read(SILENCE_MS));) {
    const texts = (rest + piece).split("\n\n");
    rest = texts.pop()!;
    for (const text of texts) {
      const lines = text.split("\n").map((line) => line.split(/: (.*)/s));
      yield new Map(lines.map(([name, value]) => [name, value]));
    }
  }
  throw stream.failure("the stream has ended");
}

export async function* watch(
  relays: Relays,
  { users = [], types = [], after: id = "", signal }: WatchOptions,
): AsyncGenerator<WatchEvent, void> {
  const query = new URLSearchParams();
  users.forEach((user) => query.append("user", user));
  if (types.length) {
    query.set("types", types.join());
  }
  for (const route = new Route(relays, signal); ;) {
    let stream: Exchange | undefined;
    try {
      const headers = id ? { "Last-Event-ID": id } : {};
      stream = await route.send(`/v1/watch?${query}`, { headers });
      await stream.begin(START_MS);
      for await (const block of blocks(stream)) {
        const data = block.get("data");
        const event = decode<Change | (Refusal & { type: "end" })>(
          data ?? "null",
        );
        if (data && !event) {
          throw stream.failure("an event is no JSON");
        }
        if (event?.type == "end") {
          throw new BatonError(event.error!, event.message, event.code);
        }
        id = block.get("id") ?? id;
        if (event) {
          route.succeeded();
          signal?.throwIfAborted();
          yield { ...event, id };
        }
      }
    } catch (error) {
      await route.retry(error);
    } finally {
      stream?.close();
    }
  }
}
