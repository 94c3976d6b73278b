/** A deliberate bug for each way in which a stub could be wrong. */

import { inSuite } from "./mutant.ts";

const WRONG = /wrong stub/;
const STUBS = "node/engine/stubs/stubs.ts";
const SLOT_STUBS = "node/engine/stubs/slot-stubs.ts";
const SWEEP = "node/engine/stubs/stub-sweep.ts";
const SPACE = "node/engine/slot-space.ts";
const FAILED_BATCH = "a failed batch removes";
const NEEDLESS_READ = { test: "start no read", foundBy: /needless read/ };

export const STUB_MUTANTS = inSuite("test/node/engine/stubs/stubs.test.ts", {
  "keep-stub-at-eviction": {
    file: SLOT_STUBS,
    edits: [["part.set(at, probe, 0);", ""]],
    test: "an eviction replaces",
    foundBy: WRONG,
  },
  "keep-stub-of-tombstone": {
    file: STUBS,
    edits: [["space.stubs.remove(hash, key);", "return;"]],
    test: "a tombstone removes",
    foundBy: WRONG,
  },
  "keep-stub-of-tree": {
    file: SLOT_STUBS,
    edits: [["      this.remove(hash, key);\n", ""]],
    test: "a tree removes",
    foundBy: WRONG,
  },
  "keep-stub-without-room": {
    file: SLOT_STUBS,
    edits: [
      [
        "    const expiry = this.#encodeExpiry(record);",
        "if (!this.#tryTake(0)) return false; const expiry = this.#encodeExpiry(record);",
      ],
    ],
    test: "no room.*a tree removes",
    foundBy: WRONG,
  },
  "stub-of-tree": {
    file: SLOT_STUBS,
    edits: [[" && !isRecordTree(buf, start)", ""]],
    test: "a tree removes",
    foundBy: WRONG,
  },
  "stub-of-field-expiries": {
    file: SLOT_STUBS,
    edits: [[" && !hasFieldExpiries(buf, start)", ""]],
    test: "field expiries removes",
    foundBy: WRONG,
  },
  "ignore-keyspace": {
    file: SLOT_STUBS,
    edits: [["start, end) ^ hash;", "start, end);"]],
    test: "belongs to its key space",
    foundBy: WRONG,
  },
  "keep-stubs-after-copy": {
    file: SPACE,
    edits: [["= this;\n    this.dropStubs();", "= this;"]],
    test: "a copy drops",
    foundBy: WRONG,
  },
  "keep-stubs-after-flushall": {
    file: SPACE,
    edits: [["startEmpty(): void {\n    this.dropStubs();", "startEmpty(): void {"]],
    test: "FLUSHALL drops",
    foundBy: /stubs kept/,
  },
  "keep-stubs-of-closed-slot": {
    file: "node/engine/engine.ts",
    edits: [["space.dropStubs();", ""]],
    test: "a closed slot",
    foundBy: /stubs kept/,
  },
  "sweep-past-flush": {
    file: SWEEP,
    edits: [[" || reader.settleCount !== space.settleCount) return", ") return"]],
    test: "reads a slice again",
    foundBy: WRONG,
  },
  "sweep-in-doubt": {
    file: SWEEP,
    edits: [
      [" && !space.isInDoubt ?", " ?"],
      ["!cache.stubs.needsSweep(space)", "space.stubs.sweepFrom === undefined"],
    ],
    test: FAILED_BATCH,
    foundBy: WRONG,
  },
  "evict-in-doubt": {
    file: STUBS,
    edits: [["!isStored || space.isInDoubt", "!isStored"]],
    test: FAILED_BATCH,
    foundBy: WRONG,
  },
  "evict-expired-after-doubt": {
    file: STUBS,
    edits: [[" && !isRecordExpired(buf, key.end, space.nowMs)", ""]],
    test: FAILED_BATCH,
    foundBy: WRONG,
  },
  "read-ahead-despite-stub": {
    file: "node/engine/reads/read-path.ts",
    edits: [["this.#cache.stubs.find({ space, key, need }, hash) !== undefined", "false"]],
    ...NEEDLESS_READ,
  },
  "pin-despite-stub": {
    file: "node/engine/pins/pin-set.ts",
    edits: [["cache.stubs.find({ space, key, need }, hash) !== undefined", "false"]],
    ...NEEDLESS_READ,
  },
  "miss-despite-stub": {
    file: "node/engine/transactions/overlay-transaction.ts",
    edits: [["this.#cache.stubs.find({ space, key, need }, hash) !== undefined", "false"]],
    ...NEEDLESS_READ,
  },
  "check-past-flush": {
    file: "node/engine/stubs/stub-check.ts",
    edits: [["isFlushed || ", ""]],
    test: "raises no alarm",
    foundBy: /false alarm/,
  },
});
