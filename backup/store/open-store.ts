/** Opens the store that a URL names. The S3 client is loaded only for a bucket. */

import type { Clock } from "../../node/base/clock.ts";
import { DirectoryStore } from "./directory-store.ts";
import type { ObjectStore, StoreLocation } from "./object-store.ts";
import { parseStoreAddress } from "./store-address.ts";

/**
 * Sends no request and creates no directory, so it fails only for bad options.
 * @param deps.clock times the pauses between retries. In a command that only waits for the store, it must keep the
 * process alive.
 */
export async function openStore(location: StoreLocation, deps: { readonly clock: Clock }): Promise<ObjectStore> {
  const address = parseStoreAddress(location);
  if (address.kind === "file") return new DirectoryStore({ label: location.url, directory: address.directory }, deps);
  const { openS3Store } = await import("./s3-store.ts");
  return openS3Store({ ...location, ...address }, deps);
}
