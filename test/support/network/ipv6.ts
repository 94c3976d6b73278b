/** For tests that connect to the IPv6 loopback address. */

import { networkInterfaces } from "node:os";
import { canRun } from "../not-run.ts";

/** Whether this machine has `::1`. Throws under CI=true if not. @param what the tests that need it. */
export function hasIPv6(what: string): boolean {
  const isThere = Object.values(networkInterfaces()).some((all) => all?.some(({ address }) => address === "::1"));
  return canRun(what, isThere ? "" : "the loopback interface has no address ::1");
}
