/**
 * OutputLimit: the output limit of the clients whose commands the dialer forwards from now on (docs/formats/peer-wire.md).
 *
 * Example: 64 MiB = `00 00 00 00 04 00 00 00`.
 */

import { record, U64, type ValueOf } from "../layout.ts";

export const outputLimitCodec = record({
  /** 0 for no limit, as at the start of a link. */
  bytes: U64,
});
export type OutputLimit = ValueOf<typeof outputLimitCodec>;
