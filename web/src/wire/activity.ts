/* An activity on the wire is text without control characters. A string goes as it
 * is, as in older releases. Any other value goes as JSON, with one space before it
 * and three after it. They tell it from a string that looks like JSON, and older
 * pages and backends can still parse it. */
import { toJson } from "../arguments.js";
import { parseJson, toUtf8 } from "../bytes.js";
import { failure } from "../errors.js";
import { INVALID } from "./wire.js";

const ACTIVITY_BYTES = 1024;
const CONTROLS = /[\p{Cc}\p{Cs}]/gu;

const escape = (control: string): string =>
  `\\u${control.charCodeAt(0).toString(16).padStart(4, "0")}`;

export const decodeActivity = (text = ""): unknown =>
  /^ \S.* {3}$/s.test(text) ? (parseJson(text) ?? text) : text;

/** `owner` is for warnings. */
export function encodeActivity(owner: object, value: unknown): string {
  const json = toJson(owner, "activity", value);
  const isPlain =
    typeof value == "string" &&
    !value.match(CONTROLS) &&
    decodeActivity(value) === value;
  const text = isPlain ? value : ` ${json?.replace(CONTROLS, escape)}   `;
  if (!json || toUtf8(text).length > ACTIVITY_BYTES) {
    throw failure(
      INVALID,
      "an activity has at most 1,024 bytes of text or JSON",
    );
  }
  return json == "null" ? "" : text;
}
