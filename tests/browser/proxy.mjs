// A proxy before a relay. It refuses WebSockets until `upgrades` is set, and may
// buffer answers. `pages` are its own, as functions of the query.
import http from "node:http";
import net from "node:net";

export async function startProxy(relay, buffers, pages = {}) {
  const { hostname: host, port } = new URL(relay.url);
  const proxy = { upgrades: false, polls: 0, posted: "" };
  const sockets = [];
  const server = http.createServer((request, response) => {
    const { method, url: path, headers } = request;
    const [name, query] = path.split("?");
    // With this policy, browsers send `Origin: null` in some POSTs.
    response.setHeader("referrer-policy", "no-referrer");
    if (method == "GET" && pages[name]) {
      response.setHeader("content-type", "text/html");
      response.end(pages[name](new URLSearchParams(query)));
      return;
    }
    request.on("data", (data) => (proxy.posted += data));
    proxy.polls += /step=poll/.test(path);
    const passed = http.request({ host, port, method, path, headers });
    passed.on("error", () => response.destroy());
    response.on("close", () => passed.destroy());
    request.pipe(passed).on("response", async (answer) => {
      const whole = buffers && (await answer.toArray().catch(() => []));
      response.writeHead(answer.statusCode, answer.headers);
      return whole ? response.end(Buffer.concat(whole)) : answer.pipe(response);
    });
  });
  server.keepAliveTimeout = 75_000; // as in nginx
  server.on("upgrade", ({ url, headers }, near) => {
    sockets.push(near.on("error", () => near.destroy()));
    if (!proxy.upgrades) {
      near.end("HTTP/1.1 403 Forbidden\r\ncontent-length: 0\r\n\r\n");
      return;
    }
    const far = net.connect(port, host).on("error", () => near.destroy());
    const lines = Object.entries(headers).map((pair) => pair.join(": "));
    far.write([`GET ${url} HTTP/1.1`, ...lines, "", ""].join("\r\n"));
    near.pipe(far).pipe(near);
  });
  await new Promise((done) => server.listen(0, "127.0.0.1", done));
  proxy.url = `ws://127.0.0.1:${server.address().port}/ws`;
  proxy.stop = () => {
    server.close().closeAllConnections();
    sockets.forEach((socket) => socket.destroy());
  };
  return proxy;
}
