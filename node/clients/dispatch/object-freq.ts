/**
 * Decides when OBJECT FREQ returns a key's access frequency (as PIKA FREQ does) instead of Redis's error:
 * - in a table with an LFU eviction policy;
 * - directly after a SCAN, so that `redis-cli --hotkeys` works.
 * See docs/decisions/0042-watching-a-cluster.md#through-the-managers.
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
  const { quota } = client.session.access.table;
  return scanning.has(client) || quota?.evictionPolicy?.endsWith("lfu") === true;
}
