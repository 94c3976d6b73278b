/** Opens a command's key as a list, hash, set or sorted set, and replies WRONGTYPE if the key has another type. */

import type { Collection } from "../../datatypes/collections/collection.ts";
import { hasReplayRule } from "../../meta/replay-rules.ts";
import { ERRORS } from "../../resp/error-texts.ts";
import { isLongWrite } from "../steps/write-slices.ts";
import type { DataContext } from "../table/command.ts";
import { levelOf } from "../table/levels.ts";

/** Opens the key that is argument `index`. Replies WRONGTYPE and returns false where the key holds another type. */
export function openCollection(context: DataContext, collection: Collection, index = 1): boolean {
  const { argv, reply, tx } = context;
  if (!collection.open(tx, argv, index)) {
    reply.error(ERRORS.wrongType);
    return false;
  }
  collection.useLevel(levelOf(context));
  // Allow a tree that has become small to be converted back to an inline value, except in a long write.
  // One replica may run a long write in slices and another in one go, and they would then convert at different points.
  if (collection.isTree && context.isSlice !== true && !isLongWrite(argv)) collection.allowFolding();
  return true;
}

/** Like `openCollection`, for a command that adds or changes elements. Also enables the tree's write buffers if they are allowed. */
export function openToPut(context: DataContext, collection: Collection): boolean {
  if (!openCollection(context, collection)) return false;
  if (context.isReordered !== true && hasReplayRule(levelOf(context), "writeBuffers")) collection.allowBuffers();
  return true;
}

/** Opens the key that is argument `index` for a new value, which `closeReplacing` stores. */
export function openToReplace(context: DataContext, collection: Collection, index = 1): void {
  collection.openEmpty(context.tx, context.argv, index);
  collection.useLevel(levelOf(context));
}
