/** The limits of a JSON document. They are constants of feature level 4, because a replay must refuse the same writes. */

export const MAX_DOCUMENT_BYTES = 16 * 1024 * 1024;
/** The maximum nesting depth. A scalar has depth 0, and `[]` has depth 1. */
export const MAX_DEPTH = 128;
/** The maximum length of a number's text. It fits the exact decimal form of any double, and can be parsed without a pause. */
export const MAX_NUMBER_BYTES = 4096;
/** The bytes that a command may scan in the values that its path has matched. Nested and repeated values count each time. */
export const MAX_SCANNED_BYTES = 16 * MAX_DOCUMENT_BYTES;
