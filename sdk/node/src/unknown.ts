// An error other than UNKNOWN promises that the call had no effect. An attempt
// without an answer may have had one, whatever happens to the retry.
import { BatonError, hasCode, messageOf } from "./errors.js";

const READ_PATHS = ["/v1/leader", "/v1/verify", "/v1/presence"];
const READ_OPS = ["get", "list", "versions"];

/** Returns the error of a call whose retry was refused after such an attempt. */
export function afterUnknown(
  path: string,
  { op = "" }: { op?: string },
  refusal: unknown,
): unknown {
  const isRead = READ_PATHS.includes(path) || READ_OPS.includes(op);
  // The first attempt was just as malformed, and 502 and 504 are a page's outcome.
  const isFinal = hasCode(refusal, 400, 413, 502, 504);
  // The cluster recognizes a repeated write of a key before it checks conditions.
  const isConflict = hasCode(refusal, 409) && path == "/v1/state";
  if (isRead || isFinal || isConflict) {
    return refusal;
  }
  const message = `an attempt without an answer may have taken effect, and its retry failed: ${messageOf(refusal)}`;
  const code = refusal instanceof BatonError ? refusal.code : 0;
  const error = new BatonError("UNKNOWN", message, code);
  return Object.assign(error, { cause: refusal });
}
