/** The Redis releases from conda-forge that tests compare with, in addition to Debian's Redis 7.0. */

import { installCondaProgram } from "../conda.ts";
import type { RedisVersion } from "../random-commands/family.ts";

export const RELEASES = { "7.4": "7.4.7", "8": "8.8.0" } as const;

/** Returns the redis-server program of a version. A release from conda-forge is installed first if it is not in the cache. */
export function findRedisServer(version: RedisVersion): string {
  if (version === "7.0") return "redis-server";
  return installCondaProgram({ name: "redis-server", version: RELEASES[version] }, "redis-server");
}
