// An app's backend, for pages of any origin.
import { once } from "node:events";
import http from "node:http";
import { text } from "node:stream/consumers";

/**
 * Serves until the test `t` ends, and returns its URL. Each route gets the
 * request's body, and returns JSON. An answer with `error` has the status 400.
 */
export async function serve(t, routes) {
  const server = http.createServer(async (request, response) => {
    const answer = await routes[request.url](await text(request));
    response.writeHead(answer.error ? 400 : 200, {
      "content-type": "application/json",
      "access-control-allow-origin": "*",
    });
    response.end(JSON.stringify(answer));
  });
  await once(server.listen(0, "127.0.0.1"), "listening");
  t.after(() => server.close().closeAllConnections());
  return `http://127.0.0.1:${server.address().port}`;
}
