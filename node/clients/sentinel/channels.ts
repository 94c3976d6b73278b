/** The channels on which Sentinel clients learn the address of a master. */

export const SWITCH_CHANNEL = "+switch-master";

/**
 * The channels on which clients may not publish.
 * `+reboot` and `+sentinel` are included because rueidis connects to the addresses in them.
 */
const RESERVED = [SWITCH_CHANNEL, "+reboot", "+sentinel"].map((name) => Buffer.from(name));

/**
 * Returns the error for a PUBLISH on a reserved Sentinel channel, or undefined.
 * Sentinel clients connect to the address in such a message and send their password there.
 * A publish-only user or another table's client could steal the password by forging a message.
 */
export function refuseSentinelChannel(
  table: { readonly hasSentinelClients: boolean },
  channel: Buffer,
): string | undefined {
  if (!table.hasSentinelClients || !RESERVED.some((name) => name.equals(channel))) return undefined;
  return `ERR the channel '${channel}' is reserved for Sentinel messages in a table with clientRouting: Standalone, and in 'default' beside such a table`;
}
