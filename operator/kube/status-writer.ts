/**
 * Writes the status of users' custom resources, by server-side apply on the status subresource.
 * Invariants:
 * - An unchanged status is not sent.
 * - A condition's transition time changes only on a transition (see core/status-change.ts).
 * - An object's status is written at most once a second, so that a flapping controller is harmless.
 * - A status that was computed from a stale resourceVersion is not written,
 *   because another operator may have written a newer status.
 */

import type { Clock } from "../../node/base/clock.ts";
import { statusOf } from "./api-error.ts";
import { apiVersionOf, type KubeObject, keyOf, type Resource } from "./core/api-object.ts";
import { type ConditionedStatus, isSameStatus, withTransitionTimes } from "./core/status-change.ts";
import { type Fence, requireFresh } from "./fence.ts";
import type { KubeClient } from "./kube-client.ts";
import type { ObjectStore } from "./object-store.ts";

export type StatusResult =
  | { readonly kind: "Unchanged" | "Written" }
  /** The status was last written less than a second ago. Retry later. */
  | { readonly kind: "TooSoon"; readonly retryAfterMs: number }
  /** The object has changed since it was read. Retry with its current version. */
  | { readonly kind: "Conflict"; readonly retryAfterMs: number };

export interface StatusCall {
  readonly resource: Resource;
  readonly store: Pick<ObjectStore, "put">;
  readonly signal?: AbortSignal;
}

export interface ObjectWithStatus extends KubeObject {
  readonly status?: ConditionedStatus;
}

export const MIN_INTERVAL_MS = 1000;

export class StatusWriter {
  readonly #fieldManager: string;
  readonly #deps: { readonly client: KubeClient; readonly fence: Fence; readonly clock: Clock };
  /**
   * Maps an object's UID to the time of its last status write, oldest first.
   * An entry is dropped once the minimum interval between writes has passed.
   */
  readonly #writtenAtMs = new Map<string, number>();

  constructor(
    options: { readonly fieldManager: string },
    deps: { readonly client: KubeClient; readonly fence: Fence; readonly clock: Clock },
  ) {
    this.#fieldManager = options.fieldManager;
    this.#deps = deps;
  }

  /**
   * Writes an object's status if it has changed.
   * @param live the object as it was read from the cache.
   * @param status the complete status. Omitted fields are removed.
   */
  async write(live: ObjectWithStatus, status: ConditionedStatus, call: StatusCall): Promise<StatusResult> {
    const { clock, client, fence } = this.#deps;
    const next = withTransitionTimes(live.status, status, clock.wallMs());
    if (isSameStatus(live.status, next)) return { kind: "Unchanged" };
    const { name = "", namespace, uid = "", resourceVersion } = live.metadata;
    const nowMs = clock.monotonicMs();
    this.#forgetBefore(nowMs - MIN_INTERVAL_MS);
    const writtenAtMs = this.#writtenAtMs.get(uid);
    if (writtenAtMs !== undefined) return { kind: "TooSoon", retryAfterMs: writtenAtMs + MIN_INTERVAL_MS - nowMs };
    requireFresh(fence, `write the status of ${call.resource.kind} ${keyOf(live)}`);
    this.#writtenAtMs.set(uid, nowMs);
    const version = resourceVersion === undefined ? {} : { resourceVersion };
    const metadata = { name, uid, ...version, ...(namespace === undefined ? {} : { namespace }) };
    const object = { apiVersion: apiVersionOf(call.resource), kind: call.resource.kind, metadata, status: next };
    try {
      const written = await client.apply(call.resource, object, {
        fieldManager: this.#fieldManager,
        isForced: true,
        subresource: "status",
        ...(call.signal === undefined ? {} : { signal: call.signal }),
      });
      call.store.put(written);
    } catch (error) {
      if (statusOf(error) !== 409) throw error;
      return { kind: "Conflict", retryAfterMs: MIN_INTERVAL_MS };
    }
    return { kind: "Written" };
  }

  #forgetBefore(timeMs: number): void {
    for (const [uid, writtenAtMs] of this.#writtenAtMs) {
      if (writtenAtMs > timeMs) return;
      this.#writtenAtMs.delete(uid);
    }
  }
}
