// Stores one user's document, and refuses writes of former leaders.
import { buffer } from "node:stream/consumers";

let stored = { epoch: 0, doc: Buffer.of(0, 0) }; // an empty Yjs document

export default async function (request, response) {
  const query = new URL(request.url, "http://backend").searchParams;
  const [epoch, doc] = [Number(query.get("epoch")), await buffer(request)];
  // A leader's read stamps its epoch, too. Otherwise its predecessor could still
  // store an edit, which the leader would then overwrite.
  if (epoch > stored.epoch) stored.epoch = epoch;
  if (request.method !== "PUT") return response.end(stored.doc);
  const isCurrent = epoch >= stored.epoch;
  if (isCurrent) stored = { epoch, doc };
  response.writeHead(isCurrent ? 204 : 409).end();
}
