/**
 * Starts disk reads for keys that commands are about to want, so that they overlap. Otherwise a pipeline, an MGET or an EXEC
 * would wait for the disk once for each key. It only fills the cache: commands run as they would without it.
 */

import { needOf } from "../../commands/table/command.ts";
import { slotOfKey } from "../../commands/table/key-slots.ts";
import { findKeyPositions } from "../../commands/table/keys.ts";
import type { TableId } from "../../meta/ids.ts";
import type { SlotLayout } from "../../meta/slot.ts";
import type { BatchStep, Executors } from "../../shard/executor.ts";
import { hasOneKey, type SlotCall } from "../slot-call.ts";

/** The most keys that are prefetched at once. The number is small, because they must all stay cached until their commands run. */
export const READ_AHEAD_KEYS = 64;

/** Whether the call may name more keys than one prefetch covers. */
export function isWide(call: SlotCall): boolean {
  if (call.kind === "batch") return call.steps.length > READ_AHEAD_KEYS || call.steps.some(hasManyKeys);
  return call.kind === "command" && hasManyKeys(call);
}

function hasManyKeys({ command, argv }: BatchStep): boolean {
  if (command.hasOneKey || argv.count <= READ_AHEAD_KEYS) return false;
  return (findKeyPositions(command.keys, argv)?.length ?? 0) > READ_AHEAD_KEYS;
}

interface ComingCommand extends BatchStep {
  /**
   * Returns whether this node may answer the command from its follower replica of the slot.
   * If the function is absent, only a leader may answer.
   */
  readonly isFollowerRead?: ((slot: number) => boolean) | undefined;
}

export class ReadAhead {
  readonly #executors: Pick<Executors, "find" | "diskReadCount">;
  #seenReadCount = 0;

  constructor(executors: Pick<Executors, "find" | "diskReadCount">) {
    this.#executors = executors;
  }

  /**
   * Whether the node has read from disk since this method was last called.
   * It shows whether a slow command was waiting for the disk, in which case read-ahead can help.
   */
  hasReadDisk(): boolean {
    const before = this.#seenReadCount;
    this.#seenReadCount = this.#executors.diskReadCount ?? 0;
    return this.#seenReadCount !== before;
  }

  /** After a cache miss on one of the call's keys, starts reading its other keys. */
  noteMiss(call: SlotCall): void {
    if (!hasOneKey(call)) this.startFor(call);
  }

  startFor(call: SlotCall): void {
    if (call.kind === "command") {
      this.start(call.table, { command: call.command, argv: call.argv }, READ_AHEAD_KEYS);
    } else if (call.kind === "batch") {
      let leftCount = READ_AHEAD_KEYS;
      for (const step of call.steps) if (leftCount > 0) leftCount -= this.start(call.table, step, leftCount);
    }
  }

  /** Starts up to `limit` reads for the command's keys that this node serves, and returns their number. */
  start(
    table: SlotLayout & { readonly id: TableId },
    { command, argv, isFollowerRead }: ComingCommand,
    limit: number,
  ): number {
    const need = needOf(command, argv);
    let count = 0;
    for (const position of findKeyPositions(command.keys, argv) ?? []) {
      const slot = slotOfKey(argv, position, table);
      if (
        slot >= 0 &&
        this.#executors
          .find(table.id, slot)
          ?.readAhead(argv, position, { need, isFreshFollower: isFollowerRead?.(slot) }) &&
        ++count === limit
      )
        break;
    }
    return count;
  }
}
