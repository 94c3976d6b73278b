/** Implements the engine's LogGate. It ensures that the database never stores a write that the log does not have. */

import { nextTurn } from "../base/clock.ts";
import { OperatingError } from "../base/errors.ts";
import type { Binlog } from "../binlog/binlog.ts";
import type { AppliedSpace, LogGate } from "../engine/flush/job-writer.ts";
import type { TableId } from "../meta/ids.ts";
import type { Shards } from "./shards.ts";

export class TurnLogGate implements LogGate {
  /** `log` and `shards` are set after construction, because the engine is created before the shards that use it. */
  log: Binlog | undefined;
  shards: Shards | undefined;

  /**
   * Resolves when all executed commands are durable in the log.
   * @throws OperatingError LogRefused if a turn fails during the call,
   * or if `spaces` are still being rolled back after an earlier failure.
   */
  async syncExecuted(spaces: readonly AppliedSpace[]): Promise<void> {
    const { log, shards } = this;
    if (log === undefined || shards === undefined) return;
    const failedTurnCount = shards.failedTurnCount;
    while (log.writer.hasUnwritten && shards.failedTurnCount === failedTurnCount) {
      shards.requestEnd();
      await nextTurn();
    }
    if (shards.failedTurnCount === failedTurnCount) await log.syncer.sync();
    const isWritten = ({ table, slot, index }: AppliedSpace) => {
      const shard = shards.find(table as TableId, slot);
      return shard === undefined || index <= log.writer.writtenIndex(shard.log);
    };
    if (shards.failedTurnCount === failedTurnCount && spaces.every(isWritten)) return;
    throw new OperatingError("LogRefused", "cannot write to the binlog; the executed commands are rolled back");
  }
}
