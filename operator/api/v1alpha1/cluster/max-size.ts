/** The CEL rule that compares `nodes.storage.maxSize` with `nodes.storage.size`. */

import type { ValidationRule } from "../fields.ts";

export const MAX_SIZE_TOO_SMALL = "must be at least spec.nodes.storage.size: raise it, or remove it";

/**
 * Requires `maxSize` to be at least `size`.
 * A malformed quantity is ignored here, because its field's own rule gives a better message.
 */
export const NODE_STORAGE_RULES: readonly ValidationRule[] = [
  {
    rule:
      "!has(self.maxSize) || !has(self.size) || type(self.maxSize) != string || type(self.size) != string || " +
      "!isQuantity(self.maxSize) || !isQuantity(self.size) || quantity(self.maxSize).compareTo(quantity(self.size)) >= 0",
    message: `maxSize ${MAX_SIZE_TOO_SMALL}`,
  },
];
