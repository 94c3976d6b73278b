/**
 * A fault that deletes objects from the backup archive. The seed's restore point lies after the last such fault, and the restore
 * must still be exact.
 */

import { readdirSync, rmSync } from "node:fs";
import { join } from "node:path";
import { UNDISTURBED } from "../checks/promises.ts";
import { s3Objects } from "../cluster/s3-stand-in.ts";
import { ARCHIVE } from "../plan/fields.ts";
import type { Fault, Scene } from "./fault.ts";

function removeObjects(pattern: RegExp): void {
  for (const key of s3Objects.keys()) if (pattern.test(key)) s3Objects.delete(key);
  for (const entry of readdirSync(ARCHIVE.directory, { recursive: true, withFileTypes: true })) {
    const path = join(entry.parentPath, entry.name);
    if (entry.isFile() && pattern.test(path) && !path.includes("/.incoming/")) rmSync(path, { force: true });
  }
}

async function loseArchive(scene: Scene): Promise<void> {
  const { cluster, dice } = scene;
  const readTables = async () => (await cluster.manager.status()).backup?.tables ?? [];
  await scene.expect("window", async () =>
    (await readTables()).flatMap(({ name, windows }) => (windows.length > 0 ? [] : `${name} has no window`)),
  );
  const pattern = dice.pick([/./, /\/base\//]);
  scene.note(`the archive loses the objects that match ${pattern}`);
  const beforeMs = Date.now();
  removeObjects(pattern);
  await scene.expect("report of the loss", async () => {
    const tables = await readTables();
    return tables.length === 0 || tables.some(({ damage }) => (damage?.foundMs ?? 0) >= beforeMs) ? [] : ["no damage"];
  });
  await scene.expect("new window", async () =>
    (await readTables()).flatMap(({ name, windows }) =>
      (windows[0]?.fromMs ?? 0) >= beforeMs ? [] : `${name} has the windows ${JSON.stringify(windows)}`,
    ),
  );
}

export const ARCHIVE_FAULTS = {
  "lose-archive": {
    isPossible: ({ cluster }) => cluster.backup !== undefined,
    promise: () => UNDISTURBED,
    begin: loseArchive,
  },
} as const satisfies Record<string, Fault>;
