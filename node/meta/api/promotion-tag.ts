/**
 * A promotion tag is a short hash of a promotion request's moment and expiry mode.
 * Each slot's seal stores it, so the manager can see which request was carried out.
 */

import { crc32 } from "../../base/bytes/crc32.ts";
import type { Promotion } from "./standby-api.ts";

const MAX_PROMOTION_TAG = 0xffff;

/** Hashes a promotion request to a number from 1 to MAX_PROMOTION_TAG. The request's `acceptsLoss` is not part of the hash. */
export function tagOfPromotion({ backup = "", timeMs, expiries }: Promotion): number {
  const text = Buffer.from(`${backup} ${timeMs ?? ""}${expiries ?? ""}`);
  return 1 + ((crc32(text, 0, text.length) >>> 0) % MAX_PROMOTION_TAG);
}
