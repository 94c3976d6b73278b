/** `pika changes` must name a key of every sequence with acknowledged writes, unless it reports a gap. */

import type { SwarmCluster } from "../cluster/swarm-cluster.ts";
import { tableSettings } from "../plan/setup.ts";

const INCOMPLETE = 3;

interface Line {
  readonly type: string;
  readonly keys?: readonly unknown[];
}

/** Returns the key's hash tag, which identifies the sequence that the key belongs to. */
function tagOf(key: unknown): string {
  return /\{.*?\}/.exec(String(key))?.[0] ?? String(key);
}

/** @param keys the keys of the sequences that had data before a completed backup. */
export async function checkNamedChanges(
  cluster: SwarmCluster,
  {
    table,
    keys,
    mayBeginLate,
  }: { readonly table: string; readonly keys: readonly string[]; readonly mayBeginLate: boolean },
): Promise<string[]> {
  const { name } = tableSettings(cluster.setup, table);
  const { code, stdout, stderr } = await cluster.pika("changes", "--table", name, "--since", "2000-01-01T00:00Z");
  if (code !== 0 && code !== INCOMPLETE) return [`pika changes exits with ${code}: ${stderr}`];
  const lines = stdout.split("\n").flatMap((text) => (text === "" ? [] : (JSON.parse(text) as Line)));
  const named = new Set(lines.flatMap((line) => line.keys ?? []).map(tagOf));
  // Unless `mayBeginLate` is set, ignore a gap before the first change. It only means that the table is older than its archive.
  const firstAt = mayBeginLate ? 0 : lines.findIndex(({ type }) => type === "change");
  const hasGap = firstAt >= 0 && lines.slice(firstAt).some(({ type }) => type === "gap");
  return hasGap ? [] : keys.flatMap((key) => (named.has(tagOf(key)) ? [] : `pika changes does not name ${key}`));
}
