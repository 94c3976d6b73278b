/**
 * Samples the commands that this node executes, to find each table's hot and large keys (docs/operations/hot-keys.md).
 *
 * Invariants
 * 1. A command that is not sampled costs a decrement and two comparisons. The gaps between samples are random, and widen with
 *    the node's load so that it takes a few hundred samples a second at most. A sample weighs as much as the mean gap.
 * 2. It reads no disk, and changes nothing that a command or a replay can see.
 * 3. All tables share one budget of hot keys.
 */

import type { Argv } from "../../base/argv.ts";
import { hash32 } from "../../base/bytes/hash.ts";
import { Prng } from "../../base/prng.ts";
import type { DataCommand } from "../../commands/table/command.ts";
import { findKeyPositions } from "../../commands/table/keys.ts";
import { MAX_KEY_BYTES } from "../../meta/api/insight-api.ts";
import type { TableId } from "../../meta/ids.ts";
import { type SlotLayout, slotOf } from "../../meta/slot.ts";
import { DATABASE_COUNT } from "../../meta/tables/databases.ts";
import type { SlotData } from "../slot-data.ts";
import { HotKeys } from "./core/hot-keys.ts";
import { LargeKeys } from "./core/large-keys.ts";

/** If a command's arguments or reply reach this size, its keys are noted as large, even if the command is not sampled. */
export const LARGE_COMMAND_BYTES = 16 * 1024;
/** The size that is assumed for the data of a long command's keys, until the keys are measured. */
const LONG_RUN_BYTES = 1024 * 1024;
/**
 * A key that a command uses becomes a candidate for the largest keys only if it has at least this size.
 * Smaller keys can still be listed, but only a random sample of records finds them.
 */
const MIN_LARGE_BYTES = 1024;

/**
 * The sampler aims at WINDOW_SAMPLES samples in each window of WINDOW_MS. After a window, it recomputes the mean gap between
 * samples. During a burst, the gap also doubles after every WINDOW_SAMPLES samples within the window.
 */
const WINDOW_MS = 250;
const WINDOW_SAMPLES = 64;
const GAP = { min: 4, max: 4096 };
const MAX_KEYS_A_SAMPLE = 4;
/** Key sizes are looked up only once in this many samples, because that costs more than counting a key's use. */
const SAMPLES_A_SIZE = 4;
const HOT_KEYS = { ofNode: 16_384, min: 16, max: 256 };
const SWEEP_MS = 10_000;
const NAME_HASH_KEY = { k0: 0x70696b61, k1: 0x6b657973 };

/** The slot in which a sampled command ran. */
export interface SampledSlot {
  readonly log: { readonly table: TableId; readonly slot: number };
  readonly data: Pick<SlotData, "peekBytes">;
}

interface SampledCommand {
  readonly command: DataCommand;
  readonly argv: Argv;
  /** The table's layout. Set if the command's keys may be in other slots than the slot that ran it. */
  readonly layout?: SlotLayout | undefined;
}

/** A key decoded from its name in HotKeys. */
export interface NamedKey {
  readonly database: number;
  /** The key, truncated to MAX_KEY_BYTES bytes. */
  readonly head: Buffer;
  readonly keyBytes: number;
}

export class KeySampler {
  /** Commands until the next sample. Whoever runs a command lowers it, and calls `sample` at 0. */
  countdown = 1;
  readonly #findData: (table: TableId, slot: number) => SlotData | undefined;
  /** A generator separate from the node's seeds, so that sampling does not change the results of random commands. */
  readonly #random = new Prng(1);
  readonly #hot = new Map<TableId, HotKeys>();
  readonly #large = new Map<TableId, LargeKeys>();
  #gap = GAP.min;
  #window = { startMs: Number.NEGATIVE_INFINITY, sampleCount: 0, commandCount: 0 };
  #nowMs = 0;
  #sweptMs = 0;

  constructor(findData: (table: TableId, slot: number) => SlotData | undefined) {
    this.#findData = findData;
  }

  /** Called at the start of each turn that runs commands, with the monotonic time. */
  noteTurn(nowMs: number): void {
    this.#nowMs = nowMs;
    const elapsedMs = nowMs - this.#window.startMs;
    if (elapsedMs < WINDOW_MS) return;
    const expectedCount = (this.#window.commandCount * WINDOW_MS) / elapsedMs;
    this.#gap = Math.min(GAP.max, Math.max(GAP.min, expectedCount / WINDOW_SAMPLES));
    this.#window = { startMs: nowMs, sampleCount: 0, commandCount: 0 };
    this.#drawGap();
    if (nowMs - this.#sweptMs >= SWEEP_MS) this.#sweep();
  }

  sample(place: SampledSlot, { command, argv, layout }: SampledCommand): void {
    const gap = this.#gap;
    this.#window.commandCount += gap;
    if (++this.#window.sampleCount % WINDOW_SAMPLES === 0) this.#gap = Math.min(GAP.max, 2 * gap);
    this.#drawGap();
    const positions = findUsedKeys(command, argv);
    if (positions.length === 0) return;
    const { table } = place.log;
    const hot = this.#hot.get(table) ?? new HotKeys(this.#nowMs);
    this.#hot.set(table, hot);
    const isMeasured = this.#random.nextUint32() % SAMPLES_A_SIZE === 0;
    const step = Math.max(1, positions.length / MAX_KEYS_A_SAMPLE);
    for (let at = step > 1 ? this.#random.nextFloat() * step : 0; at < positions.length; at += step) {
      const position = positions[Math.floor(at)] as number;
      const key = { buf: argv.buf, start: argv.start(position), end: argv.end(position) };
      const slot = layout === undefined ? place.log.slot : slotOf(key.buf, key.start, key.end, layout);
      hot.add({ name: nameOf(argv, position), slot, weight: gap * step, nowMs: this.#nowMs }, this.#capacity);
      if (!isMeasured) continue;
      const data = slot === place.log.slot ? place.data : this.#findData(table, slot);
      const sizeBytes = data?.peekBytes(argv.database, key) ?? 0;
      if (sizeBytes >= MIN_LARGE_BYTES)
        this.largeOf(table).offer({ slot, database: argv.database, key: argv.text(position), sizeBytes });
    }
  }

  /** Records a long command's keys as candidates for the table's largest keys. */
  noteLong(place: SampledSlot, sampled: SampledCommand): void {
    this.noteLarge(place, sampled, Math.max(LONG_RUN_BYTES, sampled.argv.sizeBytes()));
  }

  /** Notes a command's keys as large. `sizeBytes` is the size of its arguments or reply, and is divided equally among the keys. */
  noteLarge(place: SampledSlot, { command, argv, layout }: SampledCommand, sizeBytes: number): void {
    const large = this.largeOf(place.log.table);
    if (!large.admits(sizeBytes)) return;
    const positions = findUsedKeys(command, argv);
    const shareBytes = Math.ceil(sizeBytes / positions.length);
    if (shareBytes < MIN_LARGE_BYTES) return;
    for (const position of positions.slice(0, MAX_KEYS_A_SAMPLE)) {
      const slot = layout ? slotOf(argv.buf, argv.start(position), argv.end(position), layout) : place.log.slot;
      large.offer({ slot, database: argv.database, key: argv.text(position), sizeBytes: shareBytes });
    }
  }

  /** Returns the key's access frequency for PIKA FREQ: 10 × log2(1 + recent uses), capped at 255 as in Redis. */
  frequencyOf(table: TableId, argv: Argv, position: number): number {
    const uses = this.#hot.get(table)?.usesOf(nameOf(argv, position), this.#nowMs) ?? 0;
    return Math.min(255, Math.round(10 * Math.log2(1 + uses)));
  }

  hotOf(table: TableId): HotKeys | undefined {
    return this.#hot.get(table);
  }

  largeOf(table: TableId): LargeKeys {
    const large = this.#large.get(table) ?? new LargeKeys();
    this.#large.set(table, large);
    return large;
  }

  /** Drops a table's samples when its last replica has left this node. */
  forget(table: TableId): void {
    this.#hot.delete(table);
    this.#large.delete(table);
  }

  get #capacity(): number {
    return Math.min(HOT_KEYS.max, Math.max(HOT_KEYS.min, Math.floor(HOT_KEYS.ofNode / this.#hot.size)));
  }

  /**
   * Draws the number of commands until the next sample. Every command has the same chance, so a periodic access pattern cannot
   * hide a key.
   */
  #drawGap(): void {
    this.countdown = 1 + Math.floor(Math.log(1 - this.#random.nextFloat()) / Math.log(1 - 1 / this.#gap));
  }

  #sweep(): void {
    this.#sweptMs = this.#nowMs;
    for (const [table, hot] of this.#hot) {
      if (hot.totalUses(this.#nowMs) < 1) this.#hot.delete(table);
      else hot.shrink(this.#capacity);
    }
  }
}

function findUsedKeys(command: DataCommand, argv: Argv): readonly number[] {
  if (argv.database >= DATABASE_COUNT || command.traits.includes("noTouch")) return [];
  return findKeyPositions(command.keys, argv) ?? [];
}

/**
 * Returns the name under which a key is tracked: one character for the database number, followed by the key.
 * A long key is truncated, and its length and hash are appended.
 */
function nameOf(argv: Argv, position: number): string {
  const [start, end] = [argv.start(position), argv.end(position)];
  const head =
    String.fromCharCode(argv.database) + argv.buf.toString("latin1", start, Math.min(end, start + MAX_KEY_BYTES));
  return end - start <= MAX_KEY_BYTES ? head : `${head}${end - start} ${hash32(NAME_HASH_KEY, argv.buf, start, end)}`;
}

export function parseKeyName(name: string): NamedKey {
  const head = Buffer.from(name.slice(1, 1 + MAX_KEY_BYTES), "latin1");
  const tail = name.slice(1 + MAX_KEY_BYTES);
  return { database: name.charCodeAt(0), head, keyBytes: tail === "" ? head.length : Number.parseInt(tail, 10) };
}
