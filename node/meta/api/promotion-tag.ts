/** A short hash of the moment and the expiries that a promotion asks for. A seal has it, so the manager can tell which request was carried out. */

import { crc32 } from "../../base/bytes/crc32.ts";
import type { Promotion } from "./standby-api.ts";

const MAX_PROMOTION_TAG = 0xffff;

/** From 1 to MAX_PROMOTION_TAG. `acceptsLoss` does not count. */
export function tagOfPromotion({ backup = "", timeMs, expiries }: Promotion): number {
  const text = Buffer.from(`${backup} ${timeMs ?? ""}${expiries ?? ""}`);
  return 1 + ((crc32(text, 0, text.length) >>> 0) % MAX_PROMOTION_TAG);
}
