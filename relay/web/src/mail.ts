/* Converts a message from the API to the protocol. */
import { failure, oneOf } from "./requests.js";
import type { SendOptions, Target } from "./types.js";
import { DEVICE, GROUP, LIMIT, type TabSend } from "./wire.js";

/* Names by enum Target and enum Urgency. */
const TARGETS = " tab device leader backup all".split(" ");
const URGENCIES = ["normal", "urgent", "bulk"];
const DATA_BYTES = 65_536;

export const random = (bytes: number): Uint8Array =>
  crypto.getRandomValues(new Uint8Array(bytes));

export function letter(
  to: Target,
  data: unknown,
  { term, keep, urgency = "normal", kind }: SendOptions,
): TabSend {
  const bytes =
    data instanceof Uint8Array
      ? data
      : new TextEncoder().encode(JSON.stringify(data));
  if (bytes.length > DATA_BYTES) {
    throw failure(
      LIMIT,
      `a message has up to ${DATA_BYTES} bytes, this one ${bytes.length}: send where to find it`,
    );
  }
  const { device, tab, role } = typeof to == "string" ? {} : to;
  const target =
    typeof to == "string" ? to : (role ?? (tab ? "tab" : "device"));
  oneOf(TARGETS, "target", target);
  oneOf(URGENCIES, "level of urgency", urgency);
  const correlation_id = random(16);
  return {
    target: TARGETS.indexOf(target),
    device,
    name: tab,
    data: bytes,
    level: term && (term.scope == "device" ? DEVICE : GROUP),
    epoch: term?.epoch,
    keep: !/leader|backup/.test(target) && (keep ?? (to == "all" || !!device)),
    id: correlation_id.reduce((id, byte) => (id % 2 ** 45) * 256 + byte, 0),
    urgency: URGENCIES.indexOf(urgency),
    kind,
    correlation_id,
  };
}
