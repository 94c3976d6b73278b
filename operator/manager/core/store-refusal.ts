/**
 * Why a manager must not work on the metadata that it finds. It ends with these words, and the operator knows them again
 * in what the ended container said last. Pure.
 */

export type StoreRefusal = "WrongCluster" | "MetadataLost";

export function wrongClusterText(prefix: string, found: string, expected: string): string {
  return `the metadata under ${prefix} are of cluster ${found}, expected is ${expected}; give another prefix or another store, or delete what is under it if that cluster is no more`;
}

export function metadataLostText(prefix: string, expected: string): string {
  return `the metadata under ${prefix} are gone, but cluster ${expected} is expected there; restore the store from a backup, name the one that has them, or rebuild them from the nodes (docs/operations/restore.md#all-metadata-is-lost)`;
}

const WORDS: readonly (readonly [StoreRefusal, RegExp])[] = [
  ["WrongCluster", /the metadata under \S+ are of cluster [0-9a-f]+, expected is [0-9a-f]+.*/],
  ["MetadataLost", /the metadata under \S+ are gone, but cluster [0-9a-f]+ is expected there.*/],
];

/** The last refusal in a text of several lines; undefined where there is none. */
export function findRefusal(text: string): { readonly refusal: StoreRefusal; readonly message: string } | undefined {
  // The last line is what the process said when it ended; those before are its log.
  for (const line of text.trimEnd().split("\n").toReversed()) {
    for (const [refusal, pattern] of WORDS) {
      const [message] = pattern.exec(line) ?? [];
      if (message !== undefined) return { refusal, message };
    }
  }
  return undefined;
}
