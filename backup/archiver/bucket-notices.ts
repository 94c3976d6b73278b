/**
 * Logs a notice if the bucket's object lock or versioning keeps retention from freeing space.
 * Each notice is logged once per process.
 */

import type { Logger } from "../../node/base/log.ts";
import type { ObjectStore } from "../store/object-store.ts";

export class BucketNotices {
  readonly #store: ObjectStore;
  readonly #logger: Logger;
  #hasNotedLock = false;
  #hasNotedVersions = false;

  constructor(deps: { readonly store: ObjectStore; readonly logger: Logger }) {
    this.#store = deps.store;
    this.#logger = deps.logger;
  }

  afterRetention({ isLocked }: { readonly isLocked: boolean }): void {
    const fields = { url: this.#store.label };
    if (isLocked && !this.#hasNotedLock) {
      this.#hasNotedLock = true;
      this.#logger.info(fields, "the bucket's lock outlasts the retention; old objects are deleted when it ends");
    }
    // Warn without checking whether the bucket has a lifecycle rule, because reading its rules would need an extra permission.
    if (this.#store.isVersioned && !this.#hasNotedVersions) {
      this.#hasNotedVersions = true;
      this.#logger.warn(
        fields,
        "the bucket keeps versions, so the retention frees space only if a lifecycle rule expires noncurrent versions and delete markers; add such a rule if there is none",
      );
    }
  }
}
