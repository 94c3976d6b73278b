/** The address of a local cluster. Only loopback is allowed, because its internal connections have no TLS. */

import { isIPv4 } from "node:net";
import { InvalidArgumentError } from "commander";
import { bareHost } from "../../../node/base/network/host-port.ts";

export const DEFAULT_HOST = "127.0.0.1";

/** Validates the value of `--host`, and strips the brackets from an IPv6 address. */
export function parseLocalHost(text: string): string {
  const host = bareHost(text);
  if (host === "::1" || (isIPv4(host) && host.startsWith("127."))) return host;
  throw new InvalidArgumentError("use a loopback address, such as 127.0.0.1 or ::1.");
}
