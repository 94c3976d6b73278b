/** Evicts chosen files from the page cache, and leaves the rest of the machine's page cache alone. */

import { run } from "../processes/program.ts";

/** Syncs all files under `directory`, and drops them from the page cache. Memory-mapped pages stay cached. */
export async function dropPageCache(directory: string): Promise<void> {
  const drop = ["dd", "of={}", "oflag=nocache", "conv=notrunc,nocreat,fdatasync", "count=0", "status=none"];
  const files = ["-H", directory, "-ignore_readdir_race", "-type", "f"];
  // A running server may delete a file before dd opens it. dd then fails, but find still exits with 0.
  const { code, stderr } = await run("find", [...files, "-exec", ...drop, ";"]);
  if (code !== 0) throw new Error(`cannot drop the page cache of ${directory}: ${stderr}`);
}

/** Drops the clean pages of SST and blob files from the page cache. Does not sync, so it causes no disk writes. */
export async function dropCleanPages(directory: string): Promise<void> {
  const drop = ["dd", "if={}", "iflag=nocache", "count=0", "status=none"];
  await run("find", ["-H", directory, "-regex", ".*\\.\\(blob\\|sst\\)", "-exec", ...drop, ";"]);
}
