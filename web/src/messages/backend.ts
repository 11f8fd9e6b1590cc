/* Reads the relay's answer to a message or request for the backend. */
import type { Core } from "../tab/part.js";
import type { BackendError } from "../types.js";
import {
  INVALID,
  UNKNOWN,
  UNSUPPORTED,
  type RelayFrame,
} from "../wire/wire.js";

const REPLY = "RelayFrame reply22\nreply http_status data:b content_type:s";
/* Only relays from before TARGET_BACKEND find fault with the target. Their
 * features can't tell, because a message may leave before the tab knows them. */
const TOO_OLD = /\btarget\b/;

interface Reply {
  http_status: number;
  data: Uint8Array;
  content_type: string;
}

function replyOf(core: Core, { raw }: RelayFrame): Reply | undefined {
  const { decode, tables } = core.tools;
  return raw && (decode(tables(REPLY), "RelayFrame", raw).reply as Reply);
}

/** Many servers label their JSON as text, so the body itself decides. */
function valueOf({ data, content_type }: Reply): unknown {
  if (/^application\/octet-stream/i.test(content_type)) {
    return data;
  }
  const text = new TextDecoder().decode(data);
  try {
    return text ? JSON.parse(text) : undefined;
  } catch {
    return /^text\//i.test(content_type) ? text : data;
  }
}

export function backendAnswer(core: Core, frame: RelayFrame): unknown {
  const reply = replyOf(core, frame);
  return reply && valueOf(reply);
}

/** `repeated`: an earlier attempt may have reached the backend. */
export function backendError(
  core: Core,
  frame: RelayFrame,
  repeated = false,
): BackendError {
  const { status = 0, message = "" } = frame;
  const reply = replyOf(core, frame);
  const error =
    status == INVALID && TOO_OLD.test(message)
      ? core.tools.failure(UNSUPPORTED, '"backend" needs a newer relay')
      : core.tools.failure(status, message);
  return Object.assign(
    error,
    { maybeDone: repeated || status == UNKNOWN },
    reply && {
      status: status == UNKNOWN ? "FAILED" : "REFUSED",
      httpStatus: reply.http_status,
      data: valueOf(reply),
    },
  );
}
