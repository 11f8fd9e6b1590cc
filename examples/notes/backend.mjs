// Stores one user's notes. It refuses writes of former leaders, and those that
// a later write of the same leader has overtaken. In SQL:
//   UPDATE ... WHERE user = :user AND (epoch, number) < (:epoch, :number)
import { text } from "node:stream/consumers";

let stored = { epoch: 0, number: 0, notes: "[]" };

export default async function (request, response) {
  if (request.method !== "PUT") return response.end(stored.notes);
  const query = new URL(request.url, "http://backend").searchParams;
  const [epoch, number] = [+query.get("epoch"), +query.get("number")];
  const notes = await text(request);
  const isNewer = (epoch - stored.epoch || number - stored.number) > 0;
  if (isNewer) stored = { epoch, number, notes };
  response.writeHead(isNewer ? 204 : 409).end();
}
