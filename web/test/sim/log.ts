/* Prints a run for people. */
import type { Log, Scheduler } from "./scheduler.js";

/* Fields that are long, and explain nothing. */
const OMITTED = [
  "token",
  "secret",
  "correlation_id",
  "capabilities",
  "stream",
  "wall_ms",
];

const isDefault = (value: unknown): boolean =>
  !value ||
  (value as unknown[]).length === 0 ||
  (typeof value == "string" && /^[A-Z]+_(NONE|NORMAL)$/.test(value));

function format(value: unknown): string {
  if (typeof value != "object" || !value || value instanceof Error) {
    return String(value);
  }
  if (value instanceof Uint8Array) {
    const isText = value.every((byte) => byte >= 32 && byte < 127);
    return Buffer.from(value).toString(isText ? "ascii" : "hex");
  }
  if (Symbol.iterator in value) {
    return `[${Array.from(value as Iterable<unknown>, format).join(", ")}]`;
  }
  const fields = Object.entries(value)
    .filter(
      ([name, field]) =>
        !isDefault(field) && (!OMITTED.includes(name) || field.token),
    )
    .map(([name, field]) =>
      field === true ? name : `${name}: ${format(field)}`,
    );
  return `{${fields.join(", ")}}`;
}

export const loggerFor =
  (topics: string[]) =>
  (scheduler: Scheduler): Log =>
  (topic, actor, ...details) => {
    if (topics.includes(topic)) {
      const time = (scheduler.now / 1000).toFixed(4).padStart(8);
      console.log(
        `${time} ${topic == "fault" ? "!!" : "  "} ${actor.padEnd(15)} ${details.map(format).join(" ")}`.trimEnd(),
      );
    }
  };
