/** Runs a node in a chroot of an image's file system, so that it cannot use any file of the host. */

import { spawn } from "node:child_process";
import { once } from "node:events";
import { chownSync, mkdirSync } from "node:fs";
import { join } from "node:path";
import { expect, onTestFinished } from "vitest";
import { PROGRAM_LAYOUT, USER } from "../kube/images/layout.ts";
import { openEnd } from "../support/backup/import-bench.ts";
import { RespClient } from "../support/clients/resp-client.ts";
import { freePort } from "../support/free-port.ts";
import { waitFor } from "../support/wait-for.ts";

/** @param emulator the command, as a path inside `root`, that runs binaries of another CPU architecture. */
export async function expectNodeOnRocksDb(root: string, emulator: readonly string[] = []): Promise<void> {
  mkdirSync(join(root, "data"), { recursive: true });
  chownSync(join(root, "data"), USER, USER);
  const port = await freePort();
  const flags = ["--data-dir=/data", "--host=127.0.0.1", `--port=${port}`, "--peer-port=0", "--http-port=0"];
  const command = [...emulator, ...PROGRAM_LAYOUT.entrypoint, "node", ...flags];
  const node = spawn("chroot", [`--userspec=${USER}:${USER}`, root, ...command], {
    env: { PATH: process.env.PATH },
    stdio: ["ignore", "inherit", "inherit"],
  });
  const ended = once(node, "exit");
  onTestFinished(async () => {
    node.kill("SIGKILL");
    await ended;
  });
  // Under emulation, a start can take minutes.
  (await waitFor(() => RespClient.connect(port), { timeoutMs: 300_000 })).close();
  const { ask } = await openEnd(port);
  await waitFor(async () => (await ask("SET", "key", "value")) === "OK");
  expect(await ask("SAVE")).toBe("OK");
  expect(await ask("INFO", "persistence")).toContain("storage_engine:rocksdb");
}
