/**
 * Wraps the store for the archiver. The wrapper counts uploads, and makes a PUT safe to retry after a lost reply.
 * A bucket that forbids overwrites refuses such a retry.
 * The PUT still counts as successful if the stored object has the same bytes.
 */

import { codeOf } from "../../node/base/errors.ts";
import type { ObjectStore, PutCall } from "../store/object-store.ts";

/**
 * The error codes with which a store refuses to overwrite an object.
 * `StoreAccessDenied` occurs if the credentials may create objects but not replace them.
 */
const OVERWRITE_REFUSALS: ReadonlySet<string | undefined> = new Set(["ObjectLocked", "StoreAccessDenied"]);

export function createArchiverStore(store: ObjectStore, countUpload: (sizeBytes: number) => void): ObjectStore {
  const put = async (key: string, bytes: Buffer, call?: PutCall): Promise<void> => {
    try {
      await store.put(key, bytes, call);
    } catch (error) {
      if (!OVERWRITE_REFUSALS.has(codeOf(error))) throw error;
      // If the read fails too, throw the write's error, which is more informative.
      const stored = await store.get(key, call).catch(() => undefined);
      if (!stored?.equals(bytes)) throw error;
    }
    countUpload(bytes.length);
  };
  return {
    label: store.label,
    put,
    get: (key, call) => store.get(key, call),
    list: (folder, call) => store.list(folder, call),
    listFolders: (folder, call) => store.listFolders(folder, call),
    delete: (key, call) => store.delete(key, call),
    close: () => store.close(),
  };
}
