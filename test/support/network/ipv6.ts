/** For tests that connect to the IPv6 loopback address. */

import { networkInterfaces } from "node:os";
import { canRun } from "../not-run.ts";

/** Returns whether this machine has `::1`. With CI=true, throws if it does not. @param what names the tests that need IPv6. */
export function hasIPv6(what: string): boolean {
  const isThere = Object.values(networkInterfaces()).some((all) => all?.some(({ address }) => address === "::1"));
  return canRun(what, isThere ? "" : "the loopback interface has no address ::1");
}
