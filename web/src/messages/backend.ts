/* Reads the relay's answer to a message or request for the backend. */
import { fromUtf8 } from "../bytes.js";
import { failure } from "../errors.js";
import type { BackendError } from "../types.js";
import { UNKNOWN, type BackendReply, type RelayFrame } from "../wire/wire.js";

/** Many servers label their JSON as text, so the body itself decides. */
function valueOf({ data, content_type }: BackendReply): unknown {
  if (/^application\/octet-stream/i.test(content_type)) {
    return data;
  }
  const text = fromUtf8(data);
  try {
    return text ? JSON.parse(text) : undefined;
  } catch {
    return /^text\//i.test(content_type) ? text : data;
  }
}

export const backendAnswer = ({ reply }: RelayFrame): unknown =>
  reply && valueOf(reply);

/** `repeated`: an earlier attempt may have reached the backend. */
export function backendError(
  { status = 0, message = "", reply }: RelayFrame,
  repeated = false,
): BackendError {
  return Object.assign(
    failure(status, message),
    { maybeDone: repeated || status == UNKNOWN },
    reply && {
      status: status == UNKNOWN ? "FAILED" : "REFUSED",
      httpStatus: reply.http_status,
      data: valueOf(reply),
    },
  );
}
