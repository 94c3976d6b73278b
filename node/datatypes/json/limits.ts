/**
 * The limits of a JSON document. They were fixed with feature level 4, and are not configurable.
 * A replica that replays the log must accept and refuse exactly the same writes as the leader did.
 */

export const MAX_DOCUMENT_BYTES = 16 * 1024 * 1024;
/** The maximum nesting depth. A scalar has depth 0, and `[]` has depth 1. */
export const MAX_DEPTH = 128;
/** The maximum length of a number's text. It fits the exact decimal form of any double, and can be parsed without a pause. */
export const MAX_NUMBER_BYTES = 4096;
/**
 * The limit on the total bytes that one command may scan in the values that its path has matched.
 * Bytes that belong to several matches count once for each match.
 */
export const MAX_SCANNED_BYTES = 16 * MAX_DOCUMENT_BYTES;
