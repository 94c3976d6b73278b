/**
 * Stores the time line in the metadata store, in pages of events,
 * for the next leading manager (docs/formats/metadata.md, "Events").
 * The pages are not part of the cluster's state, so writing one creates no epoch and waits for no other write.
 * A damaged page is skipped.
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

/** Reads all stored events. Rejects with the store's error. */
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

/** Stores one page of events, unless another manager has become the leader. Rejects with the store's error. */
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
