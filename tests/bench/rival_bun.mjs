/* The server "ws" of rivals.mjs for Bun, with the topics of its uWebSockets.
 *
 *   bun tests/bench/rival_bun.mjs [CERTIFICATE_AND_KEY]
 *
 * prints its port. */
const { Bun } = globalThis;
const pem = process.argv[2] && Bun.file(process.argv[2]);
const { port } = Bun.serve({
  hostname: "127.0.0.1",
  port: 0,
  tls: pem && { cert: pem, key: pem },
  fetch: (request, server) => void server.upgrade(request, { data: {} }),
  websocket: {
    message(socket, text) {
      if (socket.data.group) {
        socket.publish(socket.data.group, text);
      } else {
        socket.data.group = text;
        socket.subscribe(text);
        socket.send("welcome");
      }
    },
  },
});
console.log(String(port));
