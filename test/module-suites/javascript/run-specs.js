// Runs the JSON and Bloom specs from a checkout of node-redis, using the published client package.
// Writes their outcomes to the file that the variable OUTCOMES names.
// Arguments: the checkout, the server URL and the RESP version.

import { globSync, writeFileSync } from "node:fs";
import { registerHooks } from "node:module";
import { basename, join } from "node:path";
import { pathToFileURL } from "node:url";
import { createClient } from "redis";
import { cases } from "./adapter.js";

const [checkout, url, protocol] = process.argv.slice(2);
const FOLDERS = { json: "packages/json/lib/commands", bf: "packages/bloom/lib/commands/bloom" };
const isSpec = (url) => url?.endsWith(".spec.ts");

registerHooks({
  resolve(specifier, context, next) {
    if (!isSpec(context.parentURL) || specifier.startsWith("node:")) return next(specifier, context);
    return next(specifier === "@redis/client" ? specifier : "./adapter.js", { ...context, parentURL: import.meta.url });
  },
  load: (url, context, next) => next(url, isSpec(url) ? { ...context, format: "module-typescript" } : context),
});
globalThis.describe = (_title, define) => define();
// Skip plain `it` cases. They only check the arguments that the client builds, and use no server.
globalThis.it = () => {};

async function runCase({ run, options }) {
  const socket = { reconnectStrategy: false };
  const client = await createClient({ ...options.clientOptions, url, RESP: Number(protocol), socket }).connect();
  try {
    await client.flushAll();
    await run(client);
    return { result: "passed", detail: "" };
  } catch (error) {
    return { result: "failed", detail: String(error) };
  } finally {
    client.destroy();
  }
}

const outcomes = [];
for (const [group, folder] of Object.entries(FOLDERS)) {
  const files = globSync("*.spec.ts", { cwd: join(checkout, folder) }).toSorted();
  if (files.length === 0) throw new Error(`${join(checkout, folder)} has no specs: is this a checkout of node-redis?`);
  for (const file of files) {
    await import(pathToFileURL(join(checkout, folder, file)));
    for (const one of cases.splice(0)) {
      outcomes.push({ name: `${group}/${basename(file, ".spec.ts")}: ${one.title}`, ...(await runCase(one)) });
    }
  }
}
writeFileSync(process.env.OUTCOMES, JSON.stringify(outcomes));
