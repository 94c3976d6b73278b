/** The servers that `--servers` names, each with a memory limit that includes the page cache. */

import { cpSync, mkdtempDisposableSync, symlinkSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { bundleProgram } from "../../releases/program-copy.ts";
import { type Contender, LimitedServer, PIKA, RIVAL } from "../beyond-memory/servers.ts";
import { checkOut } from "../harness/flags.ts";
import { pikaNode } from "../harness/server-process.ts";

/** Kvrocks gets 256 of 640 MiB for blocks. Like a node, it compresses with LZ4 and archives no write-ahead logs. */
const KVROCKS_WITH_LZ4: Contender = {
  ...RIVAL,
  command: (limitMib) => {
    const command = RIVAL.command(limitMib);
    const overrides = [
      ...["--rocksdb.block_cache_size", `${Math.round(0.4 * limitMib)}`, "--rocksdb.compression", "lz4"],
      ...["--rocksdb.wal_size_limit_mb", "0", "--rocksdb.wal_ttl_seconds", "0"],
    ];
    return { ...command, args: (port, directory) => [...command.args(port, directory), ...overrides] };
  },
};

/**
 * @param list `pika`, `kvrocks`, commits and checkouts, with commas between them. `approximate` is `pika` with approximate key counts.
 * @param extra further flags for the nodes.
 */
export function parseContenders(list: string, extra: readonly string[] = []): Promise<Contender[]> {
  const contenders = list.split(",").map(async (name) => {
    if (name === "kvrocks") return KVROCKS_WITH_LZ4;
    const [version, own] = name === "approximate" ? ["pika", ["--key-count", "Approximate"]] : [name, []];
    const command = { ...pikaNode({ root: await pack(checkOut(version)), extra: [...own, ...extra] }), name };
    return { ...PIKA, command: () => command };
  });
  return Promise.all(contenders);
}

/** Returns a directory with the bundled program, which users run. The sources would take 40 MiB from the page cache. */
async function pack(root: string): Promise<string> {
  const { path, remove } = mkdtempDisposableSync(join(tmpdir(), "pika-bench-"));
  process.once("exit", remove);
  await bundleProgram(root, join(path, "dist"));
  cpSync(join(root, "bin/pika"), join(path, "bin/pika"));
  symlinkSync(join(root, "node_modules"), join(path, "node_modules"));
  return path;
}

/** Starts empty servers for `use`, and removes them afterwards. A signal removes them too, since a suspended server would stay forever. */
export async function withServers<Result>(
  contenders: readonly Contender[],
  limitMib: number,
  use: (servers: readonly LimitedServer[]) => Promise<Result>,
): Promise<Result> {
  const servers: LimitedServer[] = [];
  const interrupted = Promise.withResolvers<never>();
  const interrupt = (signal: string): void => interrupted.reject(new Error(`The benchmark received ${signal}.`));
  try {
    for (const contender of contenders) servers.push(await LimitedServer.start(contender, limitMib));
    process.on("SIGINT", interrupt).on("SIGTERM", interrupt);
    return await Promise.race([use(servers), interrupted.promise]);
  } finally {
    await Promise.all(servers.map((server) => server.remove()));
    process.off("SIGINT", interrupt).off("SIGTERM", interrupt);
  }
}
