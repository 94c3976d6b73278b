/** The source patches that turn the released program into the soak test's build, and optional patches that plant leaks. */

import { type Patch, patchSources } from "../support/runner/source-patches.ts";

function edit(file: string, right: string, wrong: string): Patch {
  return { file, edits: [[right, wrong]] };
}

function append(file: string, anchor: string, code: string): Patch {
  return edit(file, anchor, `${anchor} ${code}`);
}

/** Makes each node join its cgroup, and makes every process report its live heap on SIGUSR2. */
const PROBES = append(
  "bin/pika-start.ts",
  'import { constants } from "node:os";',
  'import "../test/programs/enter-group.ts"; import "../test/support/processes/memory-probe.ts";',
);

/** Shortens a day of backup retention to 30 s, so that the archive reaches its steady size within three minutes. */
const SHORT_RETENTION = [
  edit("backup/archiver/archiver-process.ts", "options.retentionDays * DAY_MS", "options.retentionDays * 30_000"),
  edit("backup/archiver/core/retention-time.ts", "GRACE_MS = 86_400_000", "GRACE_MS = 30_000"),
  edit("backup/archive/log-reader.ts", "LOG_MARGIN_MS = 600_000", "LOG_MARGIN_MS = 30_000"),
  edit("backup/archiver/archiver.ts", "PRUNE_MS = 3_600_000", "PRUNE_MS = 10_000"),
];

export const LEAKS: Readonly<Record<string, Patch>> = {
  /** A node keeps 32 KiB for each connection that it has accepted. */
  memory: append(
    "node/clients/connection/listener.ts",
    "statistics.connectionCount++;",
    "(globalThis.leaked ??= []).push(Buffer.alloc(32_768, 1));",
  ),
  /** The archiver leaves three files open in each pass of the retention. */
  descriptors: append(
    "backup/archiver/archiver.ts",
    "this.#notices.afterRetention(this.#pruneMemory);",
    'for (let i = 0; i < 3; i++) process.getBuiltinModule("node:fs").openSync("/dev/null");',
  ),
  /** The manager blocks now and then, for longer as it ages: 25 ms after one minute, and 100 ms after two. */
  latency: append(
    "operator/manager/api/server.ts",
    'app.get("/healthz", (c) =>',
    "void (Math.random() < 0.1 && Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, (process.uptime() / 12) ** 2)) ??",
  ),
};

/** @throws for a name that is not in LEAKS, and for a patch that no longer fits its file. */
export function patchProgram(leakNames: readonly string[]): ReadonlyMap<string, string> {
  const leaks = leakNames.map((name) => {
    const leak = LEAKS[name];
    if (leak === undefined) throw new Error(`LEAKS names ${name}, but the leaks are ${Object.keys(LEAKS).join(", ")}`);
    return leak;
  });
  return patchSources("soak", [PROBES, ...SHORT_RETENTION, ...leaks]);
}
