/**
 * When OBJECT FREQ answers a number, as PIKA FREQ does, instead of Redis's error (docs/decisions/0043-watching-a-cluster.md):
 * in a table with an LFU policy, and directly after a SCAN, which is how `redis-cli --hotkeys` asks.
 */

import { commandNamed } from "../../commands/registry.ts";
import type { Client } from "../client.ts";

export const OBJECT_FREQ = commandNamed("object|freq");
export const PIKA_FREQ = commandNamed("pika|freq");

/** Clients that have sent nothing but OBJECT FREQ since a SCAN. */
const scanning = new WeakSet<Client>();

/** Call it for each OBJECT FREQ, before that becomes the client's last command. */
export function asksForFrequency(client: Client): boolean {
  if (client.lastCommand === "scan") scanning.add(client);
  else if (client.lastCommand !== OBJECT_FREQ.name) scanning.delete(client);
  const { featureLevel, quota } = client.session.access.table;
  return featureLevel >= PIKA_FREQ.level && (scanning.has(client) || quota?.evictionPolicy?.endsWith("lfu") === true);
}
