import * as fc from "fast-check";
import { expect, test } from "vitest";
import {
  findBreak,
  type MasterHistory,
  type SourceHistory,
} from "../../../../../migrate/import/follow/core/source-history.ts";
import { budget } from "../../../../support/random-budget.ts";

const A: MasterHistory = { name: "a", runId: "a", replicationId: "A", offset: 100 };
const B: MasterHistory = { name: "b", runId: "b", replicationId: "B", offset: 100 };
const successor = (offset: number, runId = "c"): MasterHistory => ({
  name: "c",
  runId,
  replicationId: "C",
  offset: 500,
  origin: { replicationId: "A", offset },
});

test.each<[string, MasterHistory, MasterHistory[], boolean]>([
  ["a master was added", A, [A, B, { ...B, runId: "d", replicationId: "D" }], true],
  ["a master has got its first replica", A, [{ ...A, replicationId: "C" }, B], true],
  ["a replica with all writes was promoted", A, [successor(100), B], true],
  ["a replica that lacks a byte was promoted", A, [successor(99), B], false],
  ["a master has become the replica of a stale one, and was promoted again", A, [successor(99, "a"), B], false],
  [
    "a master whose offset did not count its writes was replaced",
    { ...A, offset: undefined },
    [successor(100), B],
    false,
  ],
  ["a master has restarted", A, [{ ...A, runId: "c", replicationId: "C" }, B], false],
  ["a master is gone", A, [B], false],
])("findBreak judges a Redis Cluster in which %s", (_, first, masters, isKept) => {
  const history: SourceHistory = { kind: "masters", masters: [first, B] };
  expect(findBreak({ history, isComplete: true }, { kind: "masters", masters }) === undefined).toBe(isKept);
});

/** One slot of a table, whose leaders lose the end of its log. Each entry is its term, so term and index identify it. */
class Slot {
  term = 1;
  entries: number[] = [];
  #origin: [number, number] = [0, 0];

  /** @param lostCount how many entries the next leader lacks. Without it, the present leader goes on. */
  step({ lostCount, writeCount }: { lostCount: number | undefined; writeCount: number }): void {
    if (lostCount !== undefined) {
      this.term++;
      this.entries = this.entries.slice(0, Math.max(0, this.entries.length - lostCount));
      this.#origin = [this.entries.at(-1) ?? 0, this.entries.length];
    }
    this.entries = [...this.entries, ...Array<number>(writeCount).fill(this.term)];
  }

  read(isDurable = false): SourceHistory {
    const { term, entries } = this;
    return {
      kind: "table",
      tableId: "1",
      isDurable,
      slots: [[0, term, entries.at(-1) ?? 0, entries.length, ...this.#origin]],
    };
  }
}

const anySteps = fc.array(fc.record({ lostCount: fc.option(fc.nat(2), { nil: undefined }), writeCount: fc.nat(3) }), {
  maxLength: 3,
});

test("findBreak never overlooks a slot's lost write, and raises no false alarm after one change of leader", async () => {
  const property = fc.property(anySteps, anySteps, anySteps, fc.boolean(), (before, unsaved, after, isComplete) => {
    const slot = new Slot();
    for (const step of before) slot.step(step);
    const [history, term] = [slot.read(), slot.term];
    // A crashed import has copied further writes of the same leader.
    for (const step of isComplete ? [] : unsaved) slot.step({ ...step, lostCount: undefined });
    const copied = slot.entries;
    for (const step of after) slot.step(step);
    const isKept = copied.every((entry, index) => slot.entries[index] === entry);
    const isAccepted = findBreak({ history, isComplete }, slot.read()) === undefined;
    if (isAccepted) expect(isKept).toBe(true);
    else expect(isKept && slot.term <= term + (isComplete ? 1 : 0)).toBe(false);
  });
  await fc.assert(property, { numRuns: budget(1000) });
});

test("findBreak relies on a synchronous table across leaders that it has not seen, unless a loss shows", () => {
  const judge = (lostCount: number) => {
    const slot = new Slot();
    slot.step({ lostCount: undefined, writeCount: 5 });
    const history = slot.read(true);
    slot.step({ lostCount: 0, writeCount: 1 });
    slot.step({ lostCount, writeCount: 9 });
    return findBreak({ history, isComplete: false }, slot.read(true));
  };
  expect([judge(0), judge(2)]).toEqual([undefined, "slot 0 of the source has lost its last writes"]);
});
