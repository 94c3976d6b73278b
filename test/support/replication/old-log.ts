/**
 * Builds binlogs that are too large for the log's caches in memory, and counts the file reads that they cause.
 * Such a log is several times the size of the in-memory tail, and larger than the read window for old entries.
 */

import { Argv } from "../../../node/base/argv.ts";
import { Prng } from "../../../node/base/prng.ts";
import type { SlotReplica } from "../../../node/shard/replica/slot-replica.ts";
import { executeAt } from "../storage/test-data-plane.ts";
import { ReplicaMachine } from "./replica-machine.ts";

export const OLD_LOG = { slotCount: 16, sizeBytes: 30_000_000, segmentBytes: 8 * 1024 * 1024 };
const VALUE = Buffer.alloc(6000, "v");

/**
 * Writes `sizeBytes` of log by overwriting a few keys. The machine must lead all slots. The first slots get most of the writes.
 */
export function writeOldLog(
  machine: ReplicaMachine,
  { sizeBytes = OLD_LOG.sizeBytes, afterTurn = () => {} } = {},
): void {
  const prng = new Prng(1);
  const { log, executors } = machine.plane;
  for (const endBytes = log.writer.writtenBytes + sizeBytes; log.writer.writtenBytes < endBytes;) {
    for (let i = 0; i < 20; i++) {
      const slot = prng.nextBelow(1 + prng.nextBelow(OLD_LOG.slotCount));
      executeAt(machine.replica(slot).shard, Argv.of("SET", `key-${i}`, VALUE.subarray(prng.nextBelow(1000))));
    }
    executors.endTurn();
    afterTurn();
  }
}

/** Returns a function that reports the machine's file reads since this call. `passes` is the bytes read / OLD_LOG.sizeBytes. */
export function countReads({ disk }: ReplicaMachine): () => { blockingCount: number; passes: number } {
  const { blockingReads, backgroundReads } = disk.files;
  const readBytes = () => blockingReads.sizeBytes + backgroundReads.sizeBytes;
  const [count, sizeBytes] = [blockingReads.count, readBytes()];
  return () => ({ blockingCount: blockingReads.count - count, passes: (readBytes() - sizeBytes) / OLD_LOG.sizeBytes });
}

export async function startWithSlots(firstId = 1): Promise<{ machine: ReplicaMachine; replicas: SlotReplica[] }> {
  const machine = await ReplicaMachine.withReplicas(OLD_LOG.slotCount, firstId, { segmentBytes: OLD_LOG.segmentBytes });
  return { machine, replicas: Array.from({ length: OLD_LOG.slotCount }, (_, slot) => machine.replica(slot)) };
}

export async function leadOldLog(sizeBytes = OLD_LOG.sizeBytes) {
  const { machine, replicas } = await startWithSlots();
  for (const replica of replicas) await replica.becomeLeader(1);
  writeOldLog(machine, { sizeBytes });
  return { machine, replicas, readsSince: countReads(machine) };
}
