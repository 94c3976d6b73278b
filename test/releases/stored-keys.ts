/** Exports the managers' metadata from etcd, and imports it into another etcd. */

import { askEtcd } from "../support/managers/etcd.ts";

/** An etcd key and its value, both in base64 as etcd's JSON gateway returns them. */
interface StoredKey {
  readonly key: string;
  readonly value: string;
}

const ALL = Buffer.from("\0").toString("base64");

/** Returns all keys without a lease. Leased keys, such as the managers' leader and addresses, end with their processes. */
export async function exportKeys(url: string): Promise<readonly StoredKey[]> {
  const answer = await askEtcd(`${url}/v3/kv/range`, { body: { key: ALL, range_end: ALL } });
  const { kvs = [] } = JSON.parse(answer) as { kvs?: readonly (StoredKey & { readonly lease?: string })[] };
  return kvs.filter(({ lease = "0" }) => lease === "0").map(({ key, value }) => ({ key, value }));
}

export async function importKeys(url: string, keys: readonly StoredKey[]): Promise<void> {
  for (const { key, value } of keys) {
    const answer = await askEtcd(`${url}/v3/kv/put`, { body: { key, value } });
    if (!answer.includes("revision")) throw new Error(`etcd did not take a key: ${answer}`);
  }
}
