/** The channels on which Sentinel clients learn the address of a master. */

export const SWITCH_CHANNEL = "+switch-master";

/** rueidis also connects to the addresses in `+reboot` and `+sentinel`. */
const RESERVED = [SWITCH_CHANNEL, "+reboot", "+sentinel"].map((name) => Buffer.from(name));

/**
 * The error for a PUBLISH on such a channel, or undefined. Clients send their password to the address in these messages,
 * so neither a user who may only publish nor a client of another table may forge one.
 */
export function refuseSentinelChannel(
  table: { readonly hasSentinelClients: boolean },
  channel: Buffer,
): string | undefined {
  if (!table.hasSentinelClients || !RESERVED.some((name) => name.equals(channel))) return undefined;
  return `ERR the channel '${channel}' is reserved for Sentinel messages in a table with clientRouting: Standalone, and in 'default' beside such a table`;
}
