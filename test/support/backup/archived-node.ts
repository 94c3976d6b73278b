/** A node in the test's process whose data a test can archive into a directory, for tests of restores. */

import { mkdirSync, mkdtempSync, readdirSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import { packDocument } from "../../../backup/archive/container.ts";
import { baseDoneKey, baseFolder, basePartKey, logKey, tableFolder, tableKey } from "../../../backup/archive/names.ts";
import { type LogRun, packLog, packPart, type SlotCheckpoint } from "../../../backup/archive/objects.ts";
import { ByteWriter } from "../../../node/base/bytes/byte-writer.ts";
import { SystemClock } from "../../../node/base/clock.ts";
import { readU64, viewOf } from "../../../node/binlog/entry.ts";
import { firstKeysOf } from "../../../node/meta/tables/split-keys.ts";
import { RespClient } from "../clients/resp-client.ts";
import { LiveNode } from "../nodes/live-node.ts";
import { APPROXIMATE } from "../nodes/phantom-keys.ts";
import { LOG_IDENTITY, TABLE } from "../storage/test-log.ts";
import { waitFor } from "../wait-for.ts";

const clock = new SystemClock();
const RUN = "0".repeat(16);
const PART_BYTES = 256 * 1024;
const TIME_AT = 24;

/** Returns a wall-clock time that is later than all earlier writes, and earlier than all later writes. */
export async function markMoment(): Promise<number> {
  const timeMs = clock.wallMs() + 2;
  await waitFor(() => clock.wallMs() > timeMs + 2);
  return timeMs;
}

/** The real time, except that the wall clock stops at `limitMs`. */
class LimitedClock extends SystemClock {
  limitMs = Number.POSITIVE_INFINITY;

  override wallMs(): number {
    return Math.min(super.wallMs(), this.limitMs);
  }
}

export class ArchivedNode {
  /** The node's clock. A test sets its `limitMs` to keep keys from expiring during slow steps. */
  readonly clock: LimitedClock;
  readonly directory = mkdtempSync(join(tmpdir(), "pika-archive-"));
  readonly node: LiveNode;
  readonly client: RespClient;
  readonly #folder: string;
  readonly #slots: SlotCheckpoint[] = [];

  private constructor(node: LiveNode, ownClock: LimitedClock, splitKeys: readonly string[] | undefined) {
    this.clock = ownClock;
    const slots = [...node.plane.replicas.all()].length;
    const table = { clusterId: LOG_IDENTITY.cluster, id: TABLE, name: "orders", slots, hashSeed: "0000000100000002" };
    this.node = node;
    this.client = new RespClient(node.port);
    this.#folder = tableFolder(table.clusterId, table);
    const keyCount = node.source.current()?.tables.get(TABLE)?.keyCount;
    const document = { ...table, replicas: 1, consistency: "Asynchronous", leaders: "Together", keyCount };
    const bounds = splitKeys && [{ fromMs: 0, firstKeys: firstKeysOf(splitKeys) }];
    const layout = bounds && { leaders: "Spread", distribution: "Range", orderedKeys: true, bounds };
    this.#put(tableKey(this.#folder), packDocument({ ...document, ...layout }));
  }

  static async start(slots = 4, splitKeys?: readonly string[], isApproximate = false): Promise<ArchivedNode> {
    const ownClock = new LimitedClock();
    const kind = isApproximate && APPROXIMATE;
    const node = await LiveNode.start({ slots, splitKeys, clock: ownClock, cacheBytes: 32 * 1024 * 1024, ...kind });
    return new ArchivedNode(node, ownClock, splitKeys);
  }

  get url(): string {
    return `file://${this.directory}`;
  }

  /** Returns the sorted file paths of the archive objects whose keys match `pattern`. */
  paths(pattern: RegExp): string[] {
    const keys = readdirSync(this.directory, { recursive: true, encoding: "utf8" }).filter((key) => pattern.test(key));
    return keys.sort().map((key) => join(this.directory, key));
  }

  /** Writes a base copy of each slot to the archive. Call it once, before the first `seal`. */
  async copy(): Promise<void> {
    const timeMs = await markMoment();
    for (const replica of this.node.plane.replicas.all()) {
      const { slot } = replica;
      const source = await replica.openSnapshot();
      const folder = baseFolder(this.#folder, slot, { timeMs, run: RUN });
      const totals = { partCount: 0, entryCount: 0, sizeBytes: 0, storedBytes: 0 };
      for (let some = await source.next(PART_BYTES); some.length > 0; some = await source.next(PART_BYTES)) {
        const body = new ByteWriter();
        for (const bytes of some.flatMap(({ key, value }) => [key, value])) body.bytes(bytes, 0, bytes.length);
        const part = totals.partCount++;
        const bytes = await packPart({ slot, timeMs, part, entryCount: some.length }, body.written());
        this.#put(basePartKey(folder, part), bytes);
        totals.entryCount += some.length;
        totals.sizeBytes += some.reduce((sum, { key, value }) => sum + key.length + value.length, 0);
        totals.storedBytes += bytes.length;
      }
      await source.close();
      const { position, nowMs, keyCount, expiringCount, termEnds, databases } = source;
      const state = { position, nowMs, keyCount, expiringCount, termEnds, databases };
      this.#put(baseDoneKey(folder), packDocument({ slot, timeMs, logAfterMs: timeMs - 1, ...totals, ...state }));
      const base = { timeMs, index: position.index, sizeBytes: totals.sizeBytes, storedBytes: totals.storedBytes };
      this.#slots[slot] = { position, timeMs, sinceMs: timeMs, base };
    }
  }

  /**
   * Archives all new log entries as one log object, and returns the time up to which the archive can then be restored.
   * @param lostSlot a slot whose new entries are left out, as if a failover had lost them.
   */
  async seal(lostSlot?: number): Promise<number> {
    const timeMs = await markMoment();
    const body = new ByteWriter();
    const runs: LogRun[] = [];
    for (const replica of this.node.plane.replicas.all()) {
      const { slot } = replica;
      const checkpoint = this.#slots[slot] as SlotCheckpoint;
      const previous = checkpoint.position;
      const last = slot === lostSlot ? previous : replica.last;
      this.#slots[slot] = { ...checkpoint, position: last, timeMs };
      if (last.index === previous.index) continue;
      const start = body.length;
      const entries = replica.entriesFrom(previous.index + 1, Number.POSITIVE_INFINITY) ?? [];
      for (const entry of entries) {
        body.u32(entry.length);
        body.raw(entry, 0, entry.length);
      }
      const timeOf = (at: number) => readU64(viewOf(entries.at(at) as Buffer), TIME_AT);
      runs.push({ slot, previous, last, firstMs: timeOf(0), lastMs: timeOf(-1), sizeBytes: body.length - start });
    }
    const windows = [{ fromMs: this.#slots[0]?.sinceMs ?? 0, untilMs: timeMs }];
    const bytes = await packLog({ windows, logBytes: 0, slots: this.#slots, runs }, body.written());
    this.#put(logKey(this.#folder, { timeMs, run: RUN }), bytes);
    return timeMs;
  }

  async stop(): Promise<void> {
    this.client.close();
    await this.node.stop();
    rmSync(this.directory, { recursive: true, force: true });
  }

  #put(key: string, bytes: Buffer): void {
    const path = join(this.directory, key);
    mkdirSync(dirname(path), { recursive: true });
    writeFileSync(path, bytes);
  }
}
