/** The releases of Redis from conda-forge that tests compare with, beside Debian's 7.0. */

import { installCondaProgram } from "../conda.ts";
import type { RedisVersion } from "../random-commands/family.ts";

export const RELEASES = { "7.4": "7.4.7", "8": "8.8.0" } as const;

/** The redis-server of a version. It is installed if it is not in the cache. */
export function findRedisServer(version: RedisVersion): string {
  if (version === "7.0") return "redis-server";
  return installCondaProgram({ name: "redis-server", version: RELEASES[version] }, "redis-server");
}
