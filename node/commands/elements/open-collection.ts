/** The first step of most commands over a list, hash, set or sorted set. */

import type { Collection } from "../../datatypes/collections/collection.ts";
import { WRITE_BUFFER_LEVEL } from "../../engine/trees/buffer-page.ts";
import { ERRORS } from "../../resp/error-texts.ts";
import type { DataContext } from "../table/command.ts";
import { levelOf } from "../table/levels.ts";

/** Opens the key that is argument `index`. Replies WRONGTYPE and returns false where the key holds another type. */
export function openCollection({ argv, reply, tx }: DataContext, collection: Collection, index = 1): boolean {
  if (collection.open(tx, argv, index)) return true;
  reply.error(ERRORS.wrongType);
  return false;
}

/** The same for a command that adds or changes elements. */
export function openToPut(context: DataContext, collection: Collection): boolean {
  if (!openCollection(context, collection)) return false;
  if (levelOf(context) >= WRITE_BUFFER_LEVEL && context.isReordered !== true) collection.allowBuffers();
  return true;
}
