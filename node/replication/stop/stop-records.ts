/**
 * Stores this node's stop records. Each says where a peer's logs ended when that peer stopped cleanly.
 * A local replica whose log ends at the same entry has all of the peer's writes,
 * and may take over from it (docs/decisions/0021-who-leads.md#stop-records).
 *
 * A record is the file `stop-record.<node id>` in the data directory. Example:
 *   {"startId":"5f0c…","slots":[[1,3,17,0,4,250,305419896]]}
 * Each element of `slots` is [table, slot, local replica id, that replica's promised term, term, index, CRC].
 * The last three values identify the peer's last entry.
 *
 * Invariants
 * 1. A record applies to one process of the peer. The manager ignores it once the peer has restarted and registered again.
 * 2. Without a manager, the restarted peer can lead only after the local replica has promised it a term.
 *    So any new promise invalidates the record for that slot.
 * 3. Rules 1 and 2 are checked whenever a record is used, so a stale file is harmless. Losing a file is safe too.
 */

import { join } from "node:path";
import { z } from "zod";
import { messageOf } from "../../base/errors.ts";
import type { Logger } from "../../base/log.ts";
import { SerialQueue } from "../../base/serial-queue.ts";
import type { FileSystem } from "../../binlog/file-system.ts";
import type { StopRecordReport } from "../../meta/api/manager-api.ts";
import { type NodeId, parseNodeId, type ReplicaId } from "../../meta/ids.ts";
import { countSchema, replicaIdSchema, startIdSchema, tableIdSchema } from "../../meta/schemas.ts";
import type { ReplicaLog } from "../../shard/replica/replica-log.ts";
import type { FinalPosition } from "../../wire/replication/stop-notice.ts";
import type { ReplicaFinder } from "../shown-replicas.ts";

const PREFIX = "stop-record.";

const slotSchema = z.tuple([
  tableIdSchema,
  countSchema,
  replicaIdSchema,
  countSchema,
  countSchema,
  countSchema,
  countSchema,
]);
type RecordedSlot = z.infer<typeof slotSchema>;

const recordSchema = z.object({ startId: startIdSchema, slots: z.array(slotSchema) });
type StopRecord = z.infer<typeof recordSchema>;

export interface StopRecordsDeps {
  readonly files: FileSystem;
  /** The data directory. */
  readonly directory: string;
  readonly host: ReplicaFinder;
  readonly logger: Logger;
}

export class StopRecords {
  readonly #deps: StopRecordsDeps;
  readonly #records = new Map<NodeId, StopRecord>();
  /** Keeps the writes and removals of the files in order. */
  readonly #changes = new SerialQueue();

  constructor(deps: StopRecordsDeps) {
    this.#deps = deps;
  }

  /** Reads the files, and removes those that are unreadable or not wanted. */
  load(isWanted: (node: NodeId) => boolean): void {
    const { files, directory } = this.#deps;
    for (const name of files.list(directory)) {
      const node = name.startsWith(PREFIX) ? parseNodeId(name.slice(PREFIX.length)) : undefined;
      if (node === undefined) continue;
      const record = isWanted(node) ? this.#read(node) : undefined;
      if (record === undefined) this.#remove(node);
      else this.#records.set(node, record);
    }
  }

  /** Replaces the peer's record. Resolves when it is on disk, or could not be written. */
  async keep(node: NodeId, startId: string, positions: readonly FinalPosition[]): Promise<void> {
    const slots = positions.flatMap(({ table, slot, term, last }): RecordedSlot[] => {
      const log = this.#deps.host.find(table, slot);
      // Skip a slot in which this replica has already promised a higher term,
      // because the peer's next process could lead in that term.
      if (log === undefined || log.replica === 0 || promisedTermOf(log) > term) return [];
      return [[table, slot, log.replica, promisedTermOf(log), last.term, last.index, last.crc]];
    });
    this.forget(node);
    if (slots.length === 0) return;
    this.#records.set(node, { startId, slots });
    try {
      await this.#changes.run(() => this.#write(node, { startId, slots }));
    } catch (error) {
      this.#deps.logger.warn({ node, reason: messageOf(error) }, "could not store the stop record of a peer");
    }
  }

  /** Removes a peer's stop record, for example because the peer is running again. */
  forget(node: NodeId): void {
    if (this.#records.delete(node)) this.#remove(node);
  }

  /** Returns, for each stopped peer, the local replicas whose logs end at the peer's last entry. */
  report(): StopRecordReport[] {
    return [...this.#records].flatMap(([node, { startId, slots }]) => {
      const replicas = slots.flatMap((slot) => this.#findMatch(slot) ?? []);
      return replicas.length === 0 ? [] : [{ node, startId, replicas }];
    });
  }

  #findMatch([table, slot, replica, promisedTerm, term, index, crc]: RecordedSlot): ReplicaId | undefined {
    const log = this.#deps.host.find(table, slot);
    if (log?.replica !== replica || promisedTermOf(log) !== promisedTerm) return undefined;
    const { last } = log;
    return last.term === term && last.index === index && last.crc === crc ? replica : undefined;
  }

  #pathOf(node: NodeId): string {
    return join(this.#deps.directory, PREFIX + node);
  }

  #read(node: NodeId): StopRecord | undefined {
    try {
      const file = this.#deps.files.open(this.#pathOf(node), "read");
      try {
        const bytes = Buffer.alloc(file.sizeBytes());
        return recordSchema.parse(JSON.parse(bytes.toString("utf8", 0, file.read(bytes, 0))));
      } finally {
        file.close();
      }
    } catch (error) {
      this.#deps.logger.warn({ node, reason: messageOf(error) }, "ignoring an unreadable stop record");
      return undefined;
    }
  }

  async #write(node: NodeId, record: StopRecord): Promise<void> {
    const { files, directory } = this.#deps;
    const bytes = Buffer.from(`${JSON.stringify(record)}\n`);
    await files.writeInBackground(this.#pathOf(node), bytes, { mode: "create", sync: true });
    await files.syncDirectoryInBackground(directory);
  }

  #remove(node: NodeId): void {
    const { files, logger } = this.#deps;
    this.#changes
      .run(() => files.removeInBackground(this.#pathOf(node)))
      .catch((error: unknown) => logger.debug({ node, reason: messageOf(error) }, "could not remove a stop record"));
  }
}

function promisedTermOf(log: ReplicaLog): number {
  return log.promised?.term ?? 0;
}
