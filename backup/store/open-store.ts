/** Opens the store that a URL names. The S3 client is loaded only for a bucket. */

import type { Clock } from "../../node/base/clock.ts";
import { DirectoryStore } from "./directory-store.ts";
import type { ObjectStore, StoreLocation } from "./object-store.ts";
import { parseStoreAddress } from "./store-address.ts";

/**
 * Opens a bucket or a directory. It sends no request and creates no directory, so it fails only for invalid options.
 * @param deps.clock used for the pauses between retries. In a CLI command, its timers must keep the process from exiting.
 */
export async function openStore(location: StoreLocation, deps: { readonly clock: Clock }): Promise<ObjectStore> {
  const address = parseStoreAddress(location);
  if (address.kind === "file") return new DirectoryStore({ label: location.url, directory: address.directory }, deps);
  const { openS3Store } = await import("./s3-store.ts");
  return openS3Store({ ...location, ...address }, deps);
}
