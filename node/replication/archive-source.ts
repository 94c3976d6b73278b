/**
 * Serves archivers: sends them log entries on request, and snapshots as base copies (docs/decisions/0038-archive.md#archiver-and-restore).
 *
 * Invariants
 * 1. An archiver is not a replica. No reply, commit, flush or election waits for it.
 * 2. From a consistent table, an archiver gets only committed entries. From a synchronous leader, it gets only confirmed ones.
 * 3. Only a serving leader reports a slot's current time.
 *    A deposed leader cannot know whether its log is complete up to that time.
 * 4. A base copy leaves out the ordered index, because the target of a restore rebuilds the index from the records.
 */

import { assert } from "../base/assert.ts";
import { codeOf } from "../base/errors.ts";
import type { ReadWait } from "../binlog/reader.ts";
import type { Topology } from "../meta/topology/topology.ts";
import type { ReplicaLog } from "../shard/replica/replica-log.ts";
import { protocolError } from "../wire/protocol-error.ts";
import type { ArchiveCopy, ArchiveFetch, ArchiveKeep, ArchiveTable, SlotAnswer } from "../wire/replication/archive.ts";
import type { LogPosition } from "../wire/replication/binlog-sync.ts";
import type { SnapshotAck } from "../wire/replication/snapshot.ts";
import type { Channel } from "./channel.ts";
import { Gate } from "./gate.ts";
import { previousCrcOf } from "./log-view.ts";
import type { ReplicaFinder } from "./shown-replicas.ts";
import { SnapshotSender } from "./snapshots/sender.ts";
import type { ArchiveEnds } from "./stop/archive-ends.ts";
import { TableOutlets } from "./table-outlet.ts";

/** One answer ends after this many bytes of entries, or after reading this many slots' logs: a few milliseconds of work. */
const ANSWER_BYTES = 512 * 1024;
const ANSWER_READS = 64;
/** The most base copies that this node sends at once. It allows for two archivers, each of which requests two at a time. */
const MAX_COPIES = 4;
const MAX_OPEN_COPIES = 64;

const REFUSED: SlotAnswer = { state: "refused", from: { term: 0, index: 0, crc: 0 }, nowMs: 0, entries: [] };
const UNKNOWN: SlotAnswer = { ...REFUSED, state: "unknown" };

interface FetchRequest {
  readonly channel: Channel;
  readonly id: number;
  readonly ask: ArchiveFetch;
}

/** A slot's next entry is not in memory. */
interface SlotLoad {
  readonly loaded: Promise<void>;
  readonly isLarge: boolean;
  /** An answer without entries. */
  readonly meanwhile: SlotAnswer;
}

export class ArchiveSource {
  readonly #host: ReplicaFinder;
  readonly #topology: () => Topology | undefined;
  readonly #ends: Pick<ArchiveEnds, "findFormerSeed"> | undefined;
  readonly #copies = new Map<Channel, Map<number, SnapshotSender>>();
  readonly #gate = new Gate(MAX_COPIES);
  readonly #outlets = new TableOutlets(() => this.#topology());

  constructor(host: ReplicaFinder, topology: () => Topology | undefined, ends?: Pick<ArchiveEnds, "findFormerSeed">) {
    this.#ends = ends;
    this.#host = host;
    this.#topology = topology;
  }

  readonly handlers = {
    archiveFetch: (channel: Channel, id: number, ask: ArchiveFetch): void => this.#answer({ channel, id, ask }, true),
    archiveCopy: (channel: Channel, id: number, ask: ArchiveCopy): void => this.#copy(channel, id, ask),
    archiveKeep: (_channel: Channel, _id: number, keep: ArchiveKeep): void => {
      if (!this.#isArchived(keep)) return;
      for (const { slot, fromIndex } of keep.slots) this.#host.find(keep.table, slot)?.keepForArchive(fromIndex);
    },
    snapshotAck: (channel: Channel, id: number, { chunkCount }: SnapshotAck): void => {
      if (this.#copies.get(channel)?.get(id)?.acknowledged(chunkCount) === false) {
        throw protocolError("an acknowledgement of chunks that it was not sent");
      }
    },
    snapshotAbort: (channel: Channel, id: number): void => this.#copies.get(channel)?.get(id)?.cancel(),
  };

  /** Whether an archiver has requested base copies on this link. If so, the link's snapshot messages belong to this class. */
  copiesOn(channel: Channel): boolean {
    return this.#copies.has(channel);
  }

  onClose(channel: Channel): void {
    for (const sender of this.#copies.get(channel)?.values() ?? []) sender.cancel();
    this.#copies.delete(channel);
  }

  onDrain(channel: Channel): void {
    this.#outlets.onDrain(channel);
  }

  #isArchived({ table, hashSeed }: ArchiveTable): boolean {
    const known = this.#topology()?.tables.get(table);
    return (known?.isArchived ? known.hashSeed : this.#ends?.findFormerSeed(table)) === hashSeed.toString("hex");
  }

  /** @param mayPostpone whether an answer without any entries waits for the loads of old log that it has started. */
  #answer(request: FetchRequest, mayPostpone: boolean): void {
    const { channel, id, ask } = request;
    if (!channel.isOpen) return;
    const isArchived = this.#isArchived(ask);
    const slots: SlotAnswer[] = [];
    const loads: Promise<void>[] = [];
    let leftBytes = ANSWER_BYTES;
    let leftReads = ANSWER_READS;
    for (const { slot, known } of ask.slots) {
      const log = isArchived ? this.#host.find(ask.table, slot) : undefined;
      const mayAnswer = log !== undefined && (log.isServing || (ask.acceptsFollower && log.role !== "recovering"));
      // An archiver that polls a leader accepts an empty answer, and goes on to its other slots.
      // In any other request, it would take an empty answer for a gap in the log.
      const whenAhead = !ask.acceptsFollower && known.length === 1 ? "poll" : "overtake";
      const read = mayAnswer ? readSlot(log, known, { maxBytes: leftBytes, reader: channel, whenAhead }) : REFUSED;
      if ("loaded" in read && (read.isLarge || whenAhead === "overtake")) {
        if (slots.length > 0) break;
        void read.loaded.then(() => this.#answer(request, mayPostpone));
        return;
      }
      if ("loaded" in read) loads.push(read.loaded);
      const answer = "loaded" in read ? read.meanwhile : read;
      slots.push(answer);
      for (const entry of answer.entries) leftBytes -= entry.length;
      if (answer.entries.length > 0 || known.length > 1) leftReads--;
      if (leftBytes <= 0 || leftReads === 0) break;
    }
    if (mayPostpone && loads.length > 0 && leftBytes === ANSWER_BYTES) {
      void Promise.all(loads).then(() => this.#answer(request, false));
    } else this.#outlets.of(channel, ask.table).send("archiveEntries", id, { slots });
  }

  #copy(channel: Channel, id: number, ask: ArchiveCopy): void {
    const senders = this.#copies.getOrInsertComputed(channel, () => new Map());
    if (senders.has(id) || senders.size >= MAX_OPEN_COPIES) throw protocolError("more base copies than are allowed");
    const log = this.#isArchived(ask) ? this.#host.find(ask.table, ask.slot) : undefined;
    if (log === undefined || log.role === "recovering" || log.applied.index < ask.leastIndex) {
      const text = log === undefined ? "the node has no such replica" : "the replica has not caught up";
      channel.send("snapshotAbort", id, { text });
      return;
    }
    const outlet = this.#outlets.of(channel, ask.table);
    const target = { outlet, stream: id, term: log.term, canResume: false, throttle: undefined };
    const sender = new SnapshotSender(log, { ...target, cause: "emptyFollower", skipsIndex: true });
    senders.set(id, sender);
    void this.#gate.run(() => sender.run(() => {})).finally(() => senders.delete(id));
  }
}

/** Reads a slot's next entries for an archiver, unless the first of them must be loaded. */
function readSlot(
  log: ReplicaLog,
  known: readonly LogPosition[],
  { maxBytes, reader, whenAhead }: Omit<ReadWait, "onLoading"> & { readonly maxBytes: number },
): SlotAnswer | SlotLoad {
  const { last } = log;
  const endIndex = Math.min(last.index, log.finalIndex);
  const answer = (from: LogPosition, entries: readonly Buffer[]): SlotAnswer => {
    assert(entries.length === 0 || from.index + entries.length <= endIndex, "an archiver gets only committed entries");
    const { isServing } = log;
    const isAll = isServing && from.index + entries.length === log.applied.index;
    return { state: isAll ? "all" : "more", from, nowMs: isServing ? log.nowMs : 0, entries };
  };
  try {
    if (known.length === 0) {
      const end = log.isFinalIndexKnown ? log.positionAt(endIndex) : undefined;
      return end === undefined ? REFUSED : answer(end, []);
    }
    for (const from of known) {
      if (from.index === last.index && from.crc === last.crc && from.term === last.term) return answer(from, []);
      if (from.index >= last.index) continue;
      let load: SlotLoad | undefined;
      const onLoading = (loaded: Promise<void>, isLarge: boolean): void => {
        load = {
          loaded,
          isLarge,
          meanwhile: { state: "more", from, nowMs: log.isServing ? log.nowMs : 0, entries: [] },
        };
      };
      const entries = log.entriesFrom(from.index + 1, maxBytes, { reader, whenAhead, onLoading });
      if (entries === undefined) break;
      const [first] = entries;
      if (first === undefined) return load ?? REFUSED;
      if (previousCrcOf(first) === from.crc) return answer(from, entries.slice(0, Math.max(0, endIndex - from.index)));
    }
    return UNKNOWN;
  } catch (error) {
    if (codeOf(error) === "BinlogCorrupt") return UNKNOWN;
    throw error;
  }
}
