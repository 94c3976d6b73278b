/**
 * Keeps a cluster's unencrypted traffic on one machine, unless `--trusted-network` is set.
 * A process whose options name another machine refuses to start. One that listens on a wildcard address may still have only
 * local peers, so it starts, and refuses each connection to or from another machine.
 */

import type { Socket } from "node:net";
import { OperatingError } from "../errors.ts";
import type { OptionSpec } from "../options.ts";
import { isLoopback, isWildcard } from "./host-port.ts";

/** The option of every process that talks to nodes or managers. */
export const TRUSTED_NETWORK = {
  kind: "flag",
  default: false,
  help: "without --inner-tls-dir, allow unencrypted connections to the cluster's processes on other machines",
} as const satisfies OptionSpec;

const REMEDY = "give every process --inner-tls-dir, or --trusted-network true if nobody else can read this network";

/** The reason for refusing a connection to or from another machine. */
export const CLEAR_TEXT_REFUSAL = `connections between machines would not be encrypted: ${REMEDY}`;

interface LinkOptions {
  readonly innerTlsDir: string;
  readonly trustedNetwork: boolean;
}

/** Whether the process may talk only to processes on its own machine. */
export function isConfinedToMachine({ innerTlsDir, trustedNetwork }: LinkOptions): boolean {
  return innerTlsDir === "" && !trustedNetwork;
}

/** Whether a connected socket leads to another machine. Both ends have the same address if a machine dials its own name. */
export function leavesMachine({
  remoteAddress,
  localAddress,
}: Pick<Socket, "remoteAddress" | "localAddress">): boolean {
  return !isLoopback(remoteAddress) && remoteAddress !== localAddress;
}

/**
 * Checks the options with which a process starts.
 * @param places the hosts or URLs at which it listens for its cluster, is reached, or reaches others, by their flags.
 * @throws OperatingError `InvalidOption` if one is beyond loopback, and the process `isConfinedToMachine`.
 */
export function refuseClearText(options: LinkOptions, places: Readonly<Record<string, readonly string[]>>): void {
  if (!isConfinedToMachine(options)) return;
  for (const [flag, given] of Object.entries(places)) {
    const remote = given.find((place) => {
      const host = place.includes("://") ? (URL.parse(place)?.hostname ?? "") : place;
      return !isLoopback(host) && !isWildcard(host);
    });
    if (remote === undefined) continue;
    throw new OperatingError("InvalidOption", `${flag} ${remote} is not on loopback, and ${CLEAR_TEXT_REFUSAL}`);
  }
}
