/** Installs and starts the Redis and Valkey releases from conda-forge that support the expiry of hash fields. */

import { existsSync } from "node:fs";
import { startProgram, type TestEnd } from "../backup/import-bench.ts";
import { condaProgramPath, hasMicromamba, installCondaProgram, MICROMAMBA_ADVICE } from "../conda.ts";
import { canRun } from "../not-run.ts";
import { RELEASES } from "./redis-releases.ts";

export const NEWER_SERVERS = {
  redis74: { name: "redis-server", version: RELEASES["7.4"] },
  redis8: { name: "redis-server", version: RELEASES["8"] },
  valkey9: { name: "valkey-server", version: "9.1.0" },
} as const;

export type NewerServer = (typeof NEWER_SERVERS)[keyof typeof NEWER_SERVERS];

const isInstalled = (pinned: NewerServer) => existsSync(condaProgramPath(pinned, pinned.name));

export const hasNewerServers = canRun(
  "field expiries beside Redis 7.4, Redis 8 and Valkey 9",
  Object.values(NEWER_SERVERS).every(isInstalled) || hasMicromamba() ? "" : MICROMAMBA_ADVICE,
);

// Install the servers when this module is loaded, because an installation would exceed a test's timeout.
if (hasNewerServers) for (const pinned of Object.values(NEWER_SERVERS)) installCondaProgram(pinned, pinned.name);

export function programOf(pinned: NewerServer): string {
  return condaProgramPath(pinned, pinned.name);
}

export function startNewer(pinned: NewerServer): Promise<TestEnd> {
  return startProgram(programOf(pinned), ["--save", ""]);
}
