/**
 * Keeps the time line's pages in the metadata store, for the next leading manager (docs/formats/metadata.md, "Events").
 * They are no part of the cluster's state: a write makes no epoch and waits for no other, and a damaged page is only skipped.
 */

import { codeOf } from "../../../node/base/errors.ts";
import type { ClusterEvent } from "../../../node/meta/api/insight-api.ts";
import type { MetadataKeys } from "../store/keys.ts";
import type { MetadataStore } from "../store/metadata-store.ts";
import { decodeRecord, encodeRecord } from "../store/records.ts";

export interface EventStoreDeps {
  readonly store: MetadataStore;
  readonly keys: MetadataKeys;
  /** The fencing token of this leadership. */
  readonly token: number;
}

/** Rejects as the store does. */
export async function readEvents({ store, keys }: EventStoreDeps): Promise<ClusterEvent[]> {
  const { entries } = await store.list(keys.events);
  return entries.flatMap((entry) => {
    try {
      return decodeRecord("events", entry).events;
    } catch (error) {
      if (codeOf(error) !== "BadRecord") throw error;
      return [];
    }
  });
}

/** Writes nothing once another manager leads. Rejects as the store does. */
export async function writePage(
  { store, keys, token }: EventStoreDeps,
  page: number,
  events: ClusterEvent[],
): Promise<void> {
  await store.commit({
    compares: [{ key: keys.leader, createdRevision: token }],
    writes: [{ kind: "put", key: keys.eventPage(page), value: encodeRecord("events", { events }) }],
  });
}
