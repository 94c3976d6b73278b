/** Unpacks a release's stored data set into a temporary directory, so that one test can open, compare and change it. */

import { mkdtempSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import type { Redis } from "ioredis";
import { ProcessCluster } from "../support/processes/process-cluster.ts";
import { type ReleaseContents, unpackSet } from "./release-set.ts";
import { levelOf, releasePath } from "./releases.ts";
import { type KeyContents, readKey } from "./table-contents.ts";

export class OpenedRelease {
  readonly directory = mkdtempSync(join(tmpdir(), "pika-released-"));
  /** The data set's contents, as the release's own program read them when the set was created. */
  readonly contents: ReleaseContents;
  readonly cluster: ProcessCluster;
  /** The release's feature level. */
  readonly level: number;

  /** @param set the name of the data set, such as `alone-killed`. */
  constructor(release: string, set: string) {
    this.contents = unpackSet(releasePath(release, `${set}.tar.br`), this.directory);
    this.level = levelOf(release);
    this.cluster = new ProcessCluster(this.directory);
  }

  async remove(): Promise<void> {
    await this.cluster.remove();
  }
}

/**
 * Returns the parts of the contents that must be equal across versions. DUMP payloads are left out, because a later version may
 * write different ones as long as it can restore the old ones.
 */
export function comparable({ tables, libraries, users }: ReleaseContents) {
  return Object.entries(tables).map(([name, keys]) => ({
    name,
    keys: keys.map(({ dump: _, ...rest }) => rest),
    libraries: libraries?.[name] ?? [],
    // Ignore `-compact`. ACL LIST names each command that a table's login may not run, and COMPACT is new in 0.4.0.
    users: (users?.[name] ?? []).map((line) => line.replace(" -compact", "")),
  }));
}

/** Returns the parts of the keys that must be equal in a copy in another table, without any order that depends on the table. */
export function unorderedKeys(keys: readonly KeyContents[] = []): Record<string, object> {
  return Object.fromEntries(keys.map(unordered));
}

/** Sorts hash fields and set members, because their order depends on the table's hash seed. */
function unordered({ key, database, type, expiresMs, value, decoded, fieldExpiries }: KeyContents): [string, object] {
  const parts = [value].flat();
  const elements =
    type === "hash" ? parts.flatMap((part, at) => (at % 2 === 0 ? [`${part}=${parts[at + 1]}`] : [])) : parts;
  const isUnordered = type === "hash" || type === "set";
  const sorted = isUnordered ? elements.toSorted() : value;
  return [`${database ?? 0} ${key}`, { type, expiresMs, fieldExpiries, decoded, value: sorted }];
}

/** For each data type, a command that adds something to a value. The key is inserted after the command's name. */
const ADDITIONS: Readonly<Record<string, readonly [command: string, ...string[]]>> = {
  string: ["APPEND", "more"],
  list: ["RPUSH", "more"],
  hash: ["HSET", "more", "1"],
  set: ["SADD", "more"],
  zset: ["ZADD", "7", "more"],
  stream: ["XADD", "*", "more", "1"],
  "ReJSON-RL": ["JSON.SET", "$.added", "1"],
  "MBbloom--": ["BF.ADD", "more"],
};

/** Modifies every key, and runs RESTORE on each stored DUMP payload. @throws Error if a payload restores to a different value. */
export async function change(redis: Redis, keys: readonly KeyContents[], level: number): Promise<void> {
  for (const { key, database = 0, type, value, dump, fieldExpiries } of keys) {
    await redis.select(database);
    const [command, ...rest] = key.endsWith("-hll") ? ["PFADD", "more"] : (ADDITIONS[type] ?? ["TYPE"]);
    await redis.call(command, [Buffer.from(key, "latin1"), ...rest]);
    await redis.call("RESTORE", ["restored", "0", Buffer.from(dump, "latin1"), "REPLACE"]);
    const restored = await readKey(redis, Buffer.from("restored"), level);
    // Sort before comparing, because a restored hash or set lists its elements in a different order.
    const sorted = (one: KeyContents["value"]) => JSON.stringify([one].flat().toSorted());
    const hasExpiries = `${restored.fieldExpiries}` === `${fieldExpiries}`;
    if (restored.type !== type || sorted(restored.value) !== sorted(value) || !hasExpiries) {
      throw new Error(`the payload of ${JSON.stringify(key.slice(0, 100))}, a ${type}, gives another value`);
    }
  }
  await redis.select(0);
}
