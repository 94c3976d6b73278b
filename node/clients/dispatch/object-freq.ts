/**
 * Decides when OBJECT FREQ returns a number, like PIKA FREQ, instead of Redis's error. It does so in a table with an LFU policy.
 * It also does so directly after a SCAN, which is the pattern of `redis-cli --hotkeys`.
 * See docs/decisions/0043-watching-a-cluster.md.
 */

import { commandNamed } from "../../commands/registry.ts";
import type { Client } from "../client.ts";

export const OBJECT_FREQ = commandNamed("object|freq");
export const PIKA_FREQ = commandNamed("pika|freq");

/** Clients that have sent nothing but OBJECT FREQ since a SCAN. */
const scanning = new WeakSet<Client>();

/**
 * Returns whether OBJECT FREQ should reply with a number instead of an error. It does under an LFU policy, and right after a
 * SCAN, as sent by `redis-cli --hotkeys`. Call it for every OBJECT FREQ, before `client.lastCommand` is updated.
 */
export function asksForFrequency(client: Client): boolean {
  if (client.lastCommand === "scan") scanning.add(client);
  else if (client.lastCommand !== OBJECT_FREQ.name) scanning.delete(client);
  const { featureLevel, quota } = client.session.access.table;
  return featureLevel >= PIKA_FREQ.level && (scanning.has(client) || quota?.evictionPolicy?.endsWith("lfu") === true);
}
