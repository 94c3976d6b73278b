/**
 * Tests the choice of a restore's cut (one log position for each slot) on random histories of transactions.
 * The archived logs end or diverge at random places.
 */

import { expect, test } from "vitest";
import { Cut, linkOf } from "../../../../backup/restore/core/cut.ts";
import { crc32 } from "../../../../node/base/bytes/crc32.ts";
import { Prng } from "../../../../node/base/prng.ts";
import { ENTRY_HEADER_BYTES, EntryHeader, KIND_NOOP, viewOf, writeHeader } from "../../../../node/binlog/entry.ts";
import { FLAG_GROUPED, GROUP_LINK_BYTES, type GroupLink, writeGroupLink } from "../../../../node/binlog/group-link.ts";
import { seeds } from "../../../support/random-budget.ts";

const START = { term: 0, index: 0, crc: 0 };

interface Entry extends GroupLink {
  readonly crc: number;
  readonly nowMs: number;
  readonly body: Buffer;
  /** All entries of its transaction, itself included. */
  readonly group: Entry[];
}

class Logs {
  readonly slots: Entry[][];
  readonly terms: number[];

  constructor(slotCount: number) {
    this.slots = Array.from({ length: slotCount }, () => []);
    this.terms = this.slots.map(() => 1);
  }

  write(slots: readonly number[], nowMs: number, kind?: number): void {
    const places = slots.map((slot) => ({ slot, term: this.terms[slot] ?? 0, index: this.log(slot).length + 1 }));
    const group: Entry[] = [];
    for (const [at, place] of places.entries()) {
      const body = Buffer.alloc(ENTRY_HEADER_BYTES + (slots.length > 1 ? GROUP_LINK_BYTES : 0));
      const previousCrc = this.log(place.slot).at(-1)?.crc ?? 0;
      writeHeader(viewOf(body), 0, { ...new EntryHeader(), ...place, nowMs, previousCrc, ...(kind && { kind }) });
      if (slots.length > 1) {
        body[1] = FLAG_GROUPED;
        writeGroupLink(body, ENTRY_HEADER_BYTES, places[(at + 1) % places.length] as GroupLink);
      }
      group.push({ ...place, nowMs, body, group, crc: crc32(body, 0, body.length) });
      this.log(place.slot).push(group[at] as Entry);
    }
  }

  /** Simulates a failover: the slot loses its last `lostCount` entries and gets a new term. */
  failOver(slot: number, lostCount: number): void {
    this.log(slot).splice(Math.max(0, this.log(slot).length - lostCount));
    this.terms[slot] = (this.terms[slot] ?? 0) + 1;
  }

  log(slot: number): Entry[] {
    return this.slots[slot] as Entry[];
  }

  cut(timeMs: number, baseMs: readonly number[] = []): Cut {
    const baseOf = (log: Entry[], slot: number) => log.findLast(({ nowMs }) => nowMs <= (baseMs[slot] ?? -1)) ?? START;
    const spans = this.slots.map((log, slot) => ({ base: baseOf(log, slot), last: log.at(-1) ?? START }));
    const cut = new Cut(spans, timeMs);
    const entries = this.slots.flatMap((log, slot) => log.slice(spans[slot]?.base.index));
    const needed = entries.filter(({ slot, body }) => cut.take(slot, body) === "needed");
    const links = needed.flatMap(({ body }) => linkOf(body) ?? []);
    expect(cut.findIncomplete()).toBe(-1);
    while (links.filter((link) => cut.lower(link)).length > 0);
    return cut;
  }

  ends(cut: Cut): number[] {
    return this.slots.map((_, slot) => cut.endOf(slot));
  }
}

/** The reference model: returns the longest prefix of each slot's log up to `timeMs` such that no transaction is split. */
function largestWholeCut(logs: Logs, timeMs: number): number[] {
  const kept = logs.slots.map((log) => log.filter(({ nowMs }) => nowMs <= timeMs));
  for (;;) {
    const halved = kept.flat().find(({ group }) => !group.every((member) => kept[member.slot]?.includes(member)));
    if (halved === undefined) return kept.map(({ length }) => length);
    kept[halved.slot]?.splice(halved.index - 1);
  }
}

test("a cut never splits a transaction, and drops no more writes than necessary", () => {
  let loweredCount = 0;
  for (const seed of seeds({ first: 1, count: 600 })) {
    const random = new Prng(seed);
    const logs = new Logs(2 + random.nextBelow(5));
    const all = logs.slots.map((_, slot) => slot);
    let nowMs = 1;
    const write = (slots: readonly number[], count: number) => {
      for (let left = count; left > 0; left--) {
        const chosen = slots.filter(() => random.nextBelow(3) === 0);
        nowMs += random.nextBelow(2);
        logs.write(random.nextBelow(2) === 0 ? chosen : chosen.toReversed(), nowMs);
      }
    };
    write(all, random.nextBelow(20));
    const baseMs = all.map(() => random.nextBelow(nowMs + 1));
    const safeMs = nowMs++;
    write(all, 1 + random.nextBelow(30));
    // The archive has followed a failover in some slots, and still has the old leader's entries in the others.
    const lostFromMs = safeMs + 1 + random.nextBelow(nowMs - safeMs);
    const followed = all.filter(() => random.nextBelow(2) === 0);
    for (const slot of followed) logs.failOver(slot, logs.log(slot).filter((one) => one.nowMs >= lostFromMs).length);
    write(followed, random.nextBelow(10));
    const timeMs = safeMs + random.nextBelow(nowMs - safeMs + 2);
    const cut = logs.cut(timeMs, baseMs);
    expect(logs.ends(cut), `seed ${seed}`).toEqual(largestWholeCut(logs, timeMs));
    expect(cut.hasPartialTransaction, `seed ${seed}`).toBe(false);
    if (cut.droppedCount > 0) loweredCount++;
  }
  expect(loweredCount).toBeGreaterThan(0);
});

test("a cut that drops a transaction also drops the later transactions of its slots, which cascades to other slots", () => {
  const logs = new Logs(4);
  logs.write([0], 1);
  logs.write([2, 3], 2);
  logs.write([1, 2], 3);
  logs.write([0, 1], 4);
  logs.write([0], 5);
  logs.failOver(3, 1);
  const cut = logs.cut(9);
  expect([logs.ends(cut), cut.droppedCount]).toEqual([[1, 0, 0, 0], 6]);
});

test("a cut keeps a partial transaction and the writes after it if the live table also kept them", () => {
  const logs = new Logs(2);
  logs.write([0, 1], 1);
  logs.failOver(0, 0);
  logs.failOver(1, 1);
  logs.write([0, 1], 2);
  const cut = logs.cut(9);
  expect([logs.ends(cut), cut.hasPartialTransaction]).toEqual([[2, 1], true]);
});

test("a cut does not treat no-op entries that are linked across slots as a transaction", () => {
  const logs = new Logs(2);
  logs.write([0, 1], 1, KIND_NOOP);
  logs.write([0], 2);
  logs.failOver(1, 1);
  expect(logs.ends(logs.cut(9))).toEqual([2, 0]);
});

test("a cut detects a log entry that is missing, altered, truncated or from another slot", () => {
  const logs = new Logs(2);
  for (const nowMs of [1, 2, 3]) logs.write([0], nowMs);
  const [first, second, third] = logs.log(0).map(({ body }) => body) as [Buffer, Buffer, Buffer];
  const changed = (body: Buffer) => Buffer.concat([body, Buffer.from("x")]);
  const spans = logs.slots.map((log) => ({ base: START, last: log.at(-1) ?? START }));
  const read = (slot: number, bodies: readonly Buffer[]) => {
    const cut = new Cut(spans, 2);
    return [...bodies.map((body) => cut.take(slot, body)), cut.findIncomplete()];
  };
  expect(read(0, [first, second, third])).toEqual(["needed", "needed", "skipped", -1]);
  expect(read(0, [first, third])).toEqual(["needed", "broken", 0]);
  expect(read(0, [changed(first), second])).toEqual(["needed", "broken", 0]);
  expect(read(0, [first, second, changed(third)])).toEqual(["needed", "needed", "skipped", 0]);
  expect(read(0, [first.subarray(0, 20)])).toEqual(["broken", 0]);
  expect(read(1, [first])).toEqual(["broken", 0]);
});
