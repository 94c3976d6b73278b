/** A deliberate bug for each way in which a kept entry of the expiry index could let a key outlive its expiry. */

import { inSuite } from "./mutant.ts";

const REFRESH = "node/engine/transactions/expiry-refresh.ts";
const EXPIRER = "node/engine/cleanup/expirer.ts";
const UNLISTED = /unlisted/;
const LATE = /late expiry/;
const NOT_WORTH = { test: "no entry is kept", foundBy: /needlessly kept/ };
const NOT_ALLOWED = { test: "whether a node keeps", foundBy: /needlessly kept/ };
const EVICTION = { test: "eviction finds", foundBy: /not evictable/ };

export const EXPIRY_MUTANTS = inSuite("test/node/engine/transactions/expiry-refresh.test.ts", {
  "drop-early-entry": {
    file: EXPIRER,
    edits: [['? "early" :', '? "stale" :']],
    test: "move without a read",
    foundBy: UNLISTED,
  },
  "keep-entry-of-shorter-ttl": {
    file: REFRESH,
    edits: [["gainMs < 0 || gainMs >= leftMs", "gainMs >= leftMs"]],
    test: "is shortened",
    foundBy: UNLISTED,
  },
  "stay-marked-as-kept": {
    file: REFRESH,
    edits: [["list === space.dirty", "false"]],
    test: "is shortened",
    foundBy: UNLISTED,
  },
  "keep-entry-in-flight": {
    file: REFRESH,
    edits: [["list === undefined || list.keepsEntry", "list !== space.dirty || list === undefined || list.keepsEntry"]],
    test: "flush that fails is not kept",
    foundBy: UNLISTED,
  },
  "lose-moves-of-failed-flush": {
    file: "node/engine/cache/dirty-tracker.ts",
    edits: [["space.movedExpiryKeys = frozen.movedExpiryKeys;", ""]],
    test: "moves outlast",
    foundBy: UNLISTED,
  },
  "overlook-unflushed-move": {
    file: "node/engine/cleanup/entry-moves.ts",
    edits: [["  noteExpiry(space, dueMs);\n", ""]],
    test: "not flushed yet",
    foundBy: LATE,
  },
  "overlook-flushed-move": {
    file: "node/engine/flush/flush-job.ts",
    edits: [["frozen.nextExpiryMs = Math.min(frozen.nextExpiryMs, expiryKeyTime(key));", ""]],
    test: "move without a read",
    foundBy: LATE,
  },
  "keep-entry-of-fields": {
    file: REFRESH,
    edits: [["entry.storedDueMs !== entry.oldEndMs", "false"]],
    test: "last expiring field",
    foundBy: LATE,
  },
  "keep-without-stubs": {
    file: REFRESH,
    edits: [["space.stubs === undefined || space.stubs.sweepFrom !== undefined || ", ""]],
    ...NOT_WORTH,
  },
  "keep-while-ttls-shrink": { file: REFRESH, edits: [[" || balance < 0", ""]], ...NOT_WORTH },
  "keep-despite-eviction": {
    file: "node/data-plane.ts",
    edits: [["options.evictsByExpiry?.(table as TableId) !== true", "true"]],
    ...NOT_ALLOWED,
  },
  "count-kept-entries-as-lag": {
    file: "node/engine/cleanup/sweeper.ts",
    edits: [["Math.max(dueMs, lagFromMs)", "dueMs"]],
    test: "the lag counts",
    foundBy: /false lag/,
  },
  "evict-only-by-exact-entries": {
    file: "node/engine/reads/expiry-walk.ts",
    edits: [[">= timeMs", "=== timeMs"]],
    ...EVICTION,
  },
  "keep-gaps-over-kept-entries": {
    file: "node/engine/flush/job-writer.ts",
    edits: [["space.expiryGaps = undefined;", ";"]],
    ...EVICTION,
  },
});
