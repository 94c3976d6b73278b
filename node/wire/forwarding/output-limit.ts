/**
 * OutputLimit: a forwarding node sends its clients' output buffer limit to a leader (docs/formats/peer-wire.md).
 * The limit applies to the commands that follow on this link.
 *
 * Example: 64 MiB = `00 00 00 00 04 00 00 00`.
 */

import { record, U64, type ValueOf } from "../layout.ts";

export const outputLimitCodec = record({
  /** The limit in bytes, or 0 for no limit. A new link starts without a limit. */
  bytes: U64,
});
export type OutputLimit = ValueOf<typeof outputLimitCodec>;
