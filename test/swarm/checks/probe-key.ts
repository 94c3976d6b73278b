/** Writes a key with an expiry just before the restore point, to check `spec.restore.expiries` and `pika backup history`. */

import { askOnce } from "../clients/ask-once.ts";
import type { SwarmCluster } from "../cluster/swarm-cluster.ts";
import { tableSettings } from "../plan/setup.ts";

const KEY = "probe";
/** An expiry time so far in the future that no skewed clock reaches it. */
const EXPIRES_AT_MS = Date.UTC(2100, 0);

export async function writeProbe(cluster: SwarmCluster, table: string): Promise<void> {
  await askOnce(tableSettings(cluster.setup, table), ["SET", KEY, "v", "PXAT", EXPIRES_AT_MS]);
}

/** @param mode the value of `spec.restore.expiries`. */
export async function checkProbeExpiry(cluster: SwarmCluster, table: string, mode: unknown): Promise<string[]> {
  const atMs = Number(await askOnce(tableSettings(cluster.setup, table), ["PEXPIRETIME", KEY]));
  const isRight = mode === "Drop" ? atMs === -1 : mode === "Shift" ? atMs > EXPIRES_AT_MS : atMs === EXPIRES_AT_MS;
  return isRight ? [] : [`with expiries ${mode}, a key that expired at ${EXPIRES_AT_MS} has the PEXPIRETIME ${atMs}`];
}

export async function checkProbeHistory(cluster: SwarmCluster, table: string): Promise<string[]> {
  const { name } = tableSettings(cluster.setup, table);
  const { code, stdout, stderr } = await cluster.pika(
    "backup",
    "history",
    "--table",
    name,
    "--match",
    KEY,
    "-o",
    "json",
  );
  if (code !== 0) return [`pika backup history exits with ${code}: ${stdout}${stderr}`];
  const { tables } = JSON.parse(stdout) as { tables: { changes: { command: string }[] }[] };
  const isListed = tables.some(({ changes }) => changes.some(({ command }) => command === "SET"));
  return isListed ? [] : [`pika backup history lacks the write of ${KEY}: ${stdout}`];
}
