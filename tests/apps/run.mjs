// Runs the manual's apps and recipes with Chromium and the real packages from
// npm: ./dev recipes [NAME...]
//
// BATON_TARBALL names a packed library. By default, web/ is packed first.
const NAMES = [
  "frameworks",
  "ssr",
  "hot-reload",
  "extension",
  "first-login",
  "token-refresh",
  "rxdb",
  "sqlite",
];

for (const name of process.argv.length > 2 ? process.argv.slice(2) : NAMES) {
  await import(`./${name}.mjs`);
}
