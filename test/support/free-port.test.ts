/** Checks that `freePort` never returns a port twice, a port of another test process, or a port in the ephemeral range. */

import { spawn } from "node:child_process";
import { once } from "node:events";
import { createServer } from "node:net";
import { expect, test } from "vitest";
import { freePort } from "./free-port.ts";

/** Gets `count` ports from `freePort` in a child process. The child runs until `end` is called. */
async function foreignPorts(count: number): Promise<{ ports: readonly number[]; end: () => void }> {
  const source = `
    import { freePort } from ${JSON.stringify(new URL("free-port.ts", import.meta.url).href)};
    process.send(await Promise.all(Array.from({ length: ${count} }, freePort)));
    process.on("message", () => process.exit());`;
  const child = spawn(process.execPath, ["--input-type=module", "-e", source], {
    stdio: ["ignore", "inherit", "inherit", "ipc"],
  });
  const [ports] = (await once(child, "message")) as [readonly number[]];
  return { ports, end: () => child.send("end") };
}

test("freePort never returns a port twice, even across processes, and stays below the ephemeral range", async () => {
  const others = await Promise.all([foreignPorts(150), foreignPorts(150)]);
  const own = await Promise.all(Array.from({ length: 150 }, freePort));
  const all = [...own, ...others.flatMap(({ ports }) => ports)];
  for (const { end } of others) end();
  expect(new Set(all).size).toBe(450);
  for (const port of all) expect(port).toBeLessThan(32_768);
});

test("freePort skips a port that is in use", async () => {
  const after = (await freePort()) + 1;
  const server = createServer().listen(after, "127.0.0.1");
  await once(server, "listening");
  expect(await freePort()).not.toBe(after);
  server.close();
});
