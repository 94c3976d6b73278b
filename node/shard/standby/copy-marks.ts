/**
 * Marks are pseudo-entries that a replicator puts into a slot's copy (docs/formats/standby.md, "Marks in a copy").
 * They state the feature level that the copy needs, and whether the slot is approximate. No node stores them.
 *
 * Grammar: the key is the byte fe. The value is the level u8, followed by the byte 1 if the slot is approximate.
 * Example, with length prefixes: `01 fe  02 07 01`.
 */

import type { Entry } from "../../base/bytes/entry-view.ts";

export const KIND_MARK = 0xfe;

/** Marks a copy that has no expiry index, and whose counts may be too high. */
export const APPROXIMATE_MARK: Entry = { key: Buffer.of(KIND_MARK), value: Buffer.of(7, 1) };
