// A proxy that offers HTTP/2, as most balancers with TLS do.
//
//   node http2.mjs PORT PEM RELAY-URL
import { readFileSync } from "node:fs";
import { request } from "node:http";
import { createSecureServer } from "node:http2";

const [port, file, relay] = process.argv.slice(2);
const pem = readFileSync(file);

function pass(asked, answer) {
  const headers = Object.fromEntries(
    Object.entries(asked.headers).filter(([name]) => !name.startsWith(":")),
  );
  const passed = request(relay + asked.url, { method: asked.method, headers });
  passed.on("response", (got) => got.pipe(answer.writeHead(got.statusCode)));
  asked.pipe(passed.on("error", () => answer.destroy()));
}

createSecureServer({ key: pem, cert: pem, allowHTTP1: true }, pass).listen(
  Number(port),
  "127.0.0.1",
  () => console.log("listening"),
);
