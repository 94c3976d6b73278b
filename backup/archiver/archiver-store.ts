/**
 * The store as the archiver writes to it. It counts uploads, and lets a PUT be repeated after its reply was lost:
 * a bucket that refuses overwrites refuses the repetition, although it has the object.
 */

import { codeOf } from "../../node/base/errors.ts";
import type { ObjectStore, StoreCall } from "../store/object-store.ts";

/** A store answers with the second code if the credentials may create objects but not replace them. */
const OVERWRITE_REFUSALS: ReadonlySet<string | undefined> = new Set(["ObjectLocked", "StoreAccessDenied"]);

export function createArchiverStore(store: ObjectStore, countUpload: (sizeBytes: number) => void): ObjectStore {
  const put = async (key: string, bytes: Buffer, call?: StoreCall): Promise<void> => {
    try {
      await store.put(key, bytes, call);
    } catch (error) {
      if (!OVERWRITE_REFUSALS.has(codeOf(error))) throw error;
      // If the read fails too, the refused write is the error that explains more.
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
