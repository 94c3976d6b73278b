/** The restore's notices about missing users and wrong clocks. Pure. */

import { OperatingError } from "../../../node/base/errors.ts";
import { MAX_CLOCK_OFFSET_MS } from "../../../node/meta/reports/clock-report.ts";
import { nameSome } from "../../archive/catalog.ts";
import type { ArchivedTable } from "../../archive/objects.ts";

export function describeMissingUsers({ dynamicUsers }: Pick<ArchivedTable, "dynamicUsers">): string {
  const fact = "users made by ACL SETUSER are not restored";
  if (dynamicUsers === undefined) return `${fact}; create them again if the table had any`;
  if (dynamicUsers.length === 0) return `${fact}; the table had none when it was last archived`;
  return `${fact}; create these again, which the table had when it was last archived: ${nameSome(dynamicUsers)}`;
}

/**
 * Returns a warning if the target's clock differs too much from this machine's.
 * @param leadMs the target's clock minus this machine's.
 * @throws OperatingError ClockWrong instead of warning if `--time` is relative,
 * because the moment then depends on this machine's clock.
 */
export function checkTargetClock(leadMs: number, { isRelative }: { readonly isRelative: boolean }): string | undefined {
  if (Math.abs(leadMs) <= MAX_CLOCK_OFFSET_MS) return undefined;
  const fact = `the target's clock is ${Math.round(Math.abs(leadMs) / 1000)} s ${leadMs > 0 ? "ahead of" : "behind"} this machine's`;
  if (!isRelative) return `warning: ${fact}, and keys expire by the target's; check NTP`;
  throw new OperatingError(
    "ClockWrong",
    `${fact}, so a relative --time is in doubt; give the time itself, or fix the clock`,
  );
}
