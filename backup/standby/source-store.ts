/** A read-only wrapper of the source's store. The archive belongs to another cluster, so any attempt to write is a bug. */

import { stat } from "node:fs/promises";
import { assert } from "../../node/base/assert.ts";
import type { Clock } from "../../node/base/clock.ts";
import { codeOf, OperatingError } from "../../node/base/errors.ts";
import type { ObjectStore, StoreLocation } from "../store/object-store.ts";
import { openStore } from "../store/open-store.ts";
import { parseStoreAddress } from "../store/store-address.ts";

/**
 * Opens the source's store for reading. Opening sends no request, so it fails only for invalid options.
 * With a file:// URL, reads fail if the directory does not exist.
 * A missing directory would otherwise look like a source without new writes.
 */
export async function openSourceStore(location: StoreLocation, deps: { readonly clock: Clock }): Promise<ObjectStore> {
  const address = parseStoreAddress(location);
  const store = await openStore(location, deps);
  const checkPresence = async (): Promise<void> => {
    if (address.kind !== "file" || (await stat(address.directory).catch(codeOf)) !== "ENOENT") return;
    throw new OperatingError("StoreUnreachable", `the directory of ${store.label} does not exist`);
  };
  const refuseWrite = async (): Promise<void> => assert(false, "a replicator only reads its source's store");
  return {
    label: store.label,
    put: refuseWrite,
    delete: refuseWrite,
    async get(key, call) {
      const bytes = await store.get(key, call);
      if (bytes === undefined) await checkPresence();
      return bytes;
    },
    async *list(folder, call) {
      yield* store.list(folder, call);
      await checkPresence();
    },
    async listFolders(folder, call) {
      const names = await store.listFolders(folder, call);
      await checkPresence();
      return names;
    },
    close: () => store.close(),
  };
}
