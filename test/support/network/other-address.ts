import { networkInterfaces } from "node:os";
import { canRun } from "../not-run.ts";

/** An IPv4 address of this machine beside loopback. Through it, a test's own connection looks remote. */
export const elsewhere = Object.values(networkInterfaces())
  .flat()
  .find((found) => found?.family === "IPv4" && !found.internal)?.address;

export function canConnectFromElsewhere(): boolean {
  const lacks = elsewhere === undefined ? "no network interface beside loopback" : "";
  return canRun("connections to a node from another address than loopback", lacks);
}
