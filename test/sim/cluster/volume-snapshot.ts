/** Snapshots of a simulated machine's volume. */

import { TestDisk } from "../../support/storage/test-data-plane.ts";
import type { Machine } from "./machine.ts";

const ALL_KEYS = { gte: Buffer.alloc(0), lt: Buffer.alloc(64, 0xff) };

/**
 * Takes a snapshot of the machine's volume, and returns a function that restores it while the machine is down.
 * `isDeclared` says whether the volume is then marked as restored, as the manual requires.
 */
export async function snapshotVolume(machine: Machine): Promise<(isDeclared: boolean) => void> {
  const { kept } = machine;
  const disk = await copyDisk(machine.data.disk);
  return (isDeclared) => {
    machine.data.disk = disk;
    Object.assign(machine, { kept, isRestored: isDeclared });
  };
}

/** Copies a disk as a volume snapshot would. The copy includes the writes that are not synced yet. */
async function copyDisk({ files, store }: TestDisk): Promise<TestDisk> {
  const copy = new TestDisk();
  for (const [path, file] of files.takeOver().files)
    copy.files.files.set(path, {
      ...file,
      synced: Buffer.from(file.bytes.subarray(0, file.sizeBytes)),
      isEntrySynced: true,
    });
  for (const directory of files.directories) copy.files.directories.add(directory);
  // The store of a stopped node is closed.
  const source = store.copy();
  await source.open();
  const entries = await source.iterate(ALL_KEYS).next(Number.POSITIVE_INFINITY);
  await copy.store.open();
  const batch = copy.store.newBatch();
  for (const { key, value } of entries) batch.put(key, value);
  await copy.store.write(batch, { sync: true });
  await copy.store.close();
  return copy;
}
