/** A deliberate bug for each way in which a flush without the write-ahead log could lose a write. */

import { inSuite } from "./mutant.ts";

const WRITER = "node/engine/flush/job-writer.ts";
const RECOVERY = "node/engine/flush/store-recovery.ts";
const STORE = "node/engine/rocksdb/rocksdb-store.ts";
const NODE_STORE = "node/storage/node-store.ts";
const END = 'await opening.thread.call("endBulk", []);';
const GARBAGE = "node/engine/cleanup/garbage.ts";
const COLLECTED = { test: "the collector spares", foundBy: /collected too early/ };
const ROLLED_BACK = { test: "rolled back", foundBy: /unsaved batch/ };

const IN_FLUSHER = inSuite("test/node/engine/flush/bulk-job.test.ts", {
  "bulk-ahead-of-log": {
    file: WRITER,
    edits: [["await this.#deps.log.syncExecuted(parts.filter(", "void (parts.filter("]],
    test: "before the binlog",
    foundBy: /ahead of the log/,
  },
  "bulk-settled-early": {
    file: WRITER,
    edits: [
      [
        "return await writeBulkJob(",
        "for (const part of parts) part.space.flushed = part.frozen.record; return await writeBulkJob(",
      ],
    ],
    test: "only at its end",
    foundBy: /settled early/,
  },
  "bulk-on-low-disk": {
    file: WRITER,
    edits: [[" && !isDiskLow?.();", ";"]],
    test: "low disk",
    foundBy: /needless bulk/,
  },
  "bulk-stays-visible": {
    file: RECOVERY,
    edits: [["await this.#dropUnsaved()", "await Promise.resolve()"]],
    ...ROLLED_BACK,
  },
  "bulk-damage-not-in-doubt": {
    file: RECOVERY,
    edits: [["if (isBulk) this.#doubtful.note(parts);", ""]],
    ...ROLLED_BACK,
  },
  "collect-by-unsaved-tree-mark": {
    file: GARBAGE,
    edits: [
      [
        "if (this.#intact(await read(this.#damaged.size + 1)).length === 0) return;",
        "const found = await read(TURN_KEYS);",
      ],
      ["      const found = await read(TURN_KEYS);\n      const marks", "const marks"],
    ],
    ...COLLECTED,
  },
  "collect-by-unsaved-generation-mark": {
    file: GARBAGE,
    edits: [["if (marks.length > 0) {", "if (false) {"]],
    ...COLLECTED,
  },
  "bulk-failure-reported-as-saved": {
    file: RECOVERY,
    edits: [["this.fail(failure));\n    return fault;", 'this.fail(failure));\n    return "written" as never;']],
    test: "rolled back",
    foundBy: /instead of rejecting/,
  },
});

const IN_STORE = inSuite("test/node/storage/bulk-writes.test.ts", {
  "bulk-not-flushed": { file: STORE, edits: [[END, ""]], test: "is durable", foundBy: /lost batches/ },
  "bulk-flush-error-ignored": {
    file: STORE,
    edits: [[END, 'await opening.thread.call("flushMemtable", []).catch(() => undefined);']],
    test: "fills up",
    foundBy: /lost batches/,
  },
  "bulk-beside-other-writes": {
    file: STORE,
    edits: [
      ["await this.#commits.run(() =>\n      this.#commitBulk", "await Promise.try(() =>\n      this.#commitBulk"],
    ],
    test: "not taken for damage",
    foundBy: /early mark/,
  },
  "bulk-without-mark": {
    file: NODE_STORE,
    edits: [
      ["marks.write((addMark) => this.#disk.writeBulk(markLast(batches, addMark)))", "this.#disk.writeBulk(batches)"],
    ],
    test: "is detected",
    foundBy: /unnoticed loss/,
  },
  "bulk-mark-in-first-batch": {
    file: NODE_STORE,
    edits: [
      ["if (last !== undefined) yield last;", "if (last !== undefined) yield last; else addMark(batch);"],
      ["  addMark(last);\n", ""],
    ],
    test: "only its first batches",
    foundBy: /unnoticed loss/,
  },
  "bulk-handle-stays-open": {
    file: "node/engine/rocksdb/database-host.ts",
    edits: [["withoutWal.close();", ""]],
    test: "fills up",
    foundBy: /still open/,
  },
  "bulk-with-wal": {
    file: "node/engine/rocksdb/database-host.ts",
    edits: [["disableWAL: true", "disableWAL: false"]],
    test: "bypasses",
    foundBy: /written twice/,
  },
});

export const BULK_MUTANTS = { ...IN_FLUSHER, ...IN_STORE };
