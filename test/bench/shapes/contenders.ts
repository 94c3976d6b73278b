/** Builds and starts the servers listed in `--servers`. Each has a memory limit that includes the page cache. */

import { cpSync, mkdtempDisposableSync, symlinkSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { bundleProgram } from "../../releases/program-copy.ts";
import { type Contender, LimitedServer, PIKA, RIVAL } from "../beyond-memory/servers.ts";
import { checkOut } from "../harness/flags.ts";
import { pikaNode } from "../harness/server-process.ts";

/**
 * Kvrocks with a block cache of 40 % of the memory limit. Like a Pika node, it uses LZ4 and does not archive write-ahead logs.
 */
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

const SYNCED_KVROCKS: Contender = {
  ...RIVAL,
  command: (limitMib) => {
    const { command, args } = KVROCKS_WITH_LZ4.command(limitMib);
    const synced = ["--rocksdb.write_options.sync", "yes"];
    return { name: "Kvrocks:synced", command, args: (port, directory) => [...args(port, directory), ...synced] };
  },
};

const VARIANTS: Readonly<Record<string, readonly string[]>> = {
  approximate: ["--key-count", "Approximate"],
  synced: ["--fsync", "always"],
};

/**
 * @param list a comma-separated list of `pika`, `kvrocks`, commits and checkouts.
 * The suffix `:synced` makes a server sync each write, and `:approximate` gives a node approximate key counts.
 * @param extra extra flags for the Pika nodes.
 */
export function parseContenders(list: string, extra: readonly string[] = []): Promise<Contender[]> {
  const contenders = list.split(",").map(async (name) => {
    if (name === "kvrocks") return KVROCKS_WITH_LZ4;
    if (name === "kvrocks:synced") return SYNCED_KVROCKS;
    const [version = name, variant] = name.split(":");
    const own = variant === undefined ? [] : VARIANTS[variant];
    if (own === undefined)
      throw new Error(`"${name}" has an unknown suffix: use ${Object.keys(VARIANTS).join(" or ")}.`);
    const command = { ...pikaNode({ root: await pack(checkOut(version)), extra: [...own, ...extra] }), name };
    return { ...PIKA, command: () => command };
  });
  return Promise.all(contenders);
}

/**
 * Bundles the program into a temporary directory, as users run it.
 * Running from source would leave 40 MiB less for the page cache.
 */
async function pack(root: string): Promise<string> {
  const { path, remove } = mkdtempDisposableSync(join(tmpdir(), "pika-bench-"));
  process.once("exit", remove);
  await bundleProgram(root, join(path, "dist"));
  cpSync(join(root, "bin/pika"), join(path, "bin/pika"));
  symlinkSync(join(root, "node_modules"), join(path, "node_modules"));
  return path;
}

/**
 * Starts empty servers, runs `use`, and removes the servers.
 * Also removes them on SIGINT or SIGTERM, because a suspended server would otherwise stay forever.
 */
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
