/**
 * Tracks who holds a Lease (coordination.k8s.io/v1), and decides when this process may take it. Pure.
 * A Lease counts as expired only after it has been seen unchanged for its whole duration, on this process's monotonic clock.
 * Clocks of different machines are never compared.
 */

import type { V1Lease } from "@kubernetes/client-node";
import type { Wire } from "./api-object.ts";

export type Lease = Wire<V1Lease> & { readonly metadata: NonNullable<Wire<V1Lease>["metadata"]> };

export interface LeaseOptions {
  /**
   * The value that this process writes to the Lease's `holderIdentity`.
   * It is unique to the process, so it changes when the container restarts.
   */
  readonly identity: string;
  readonly namespace: string;
  readonly name: string;
  /** How long other candidates wait, after the last renewal that they saw, before they take the Lease. */
  readonly durationMs: number;
}

export type LeaseStep = "create" | "take" | "renew" | "wait";

export class LeaseRecord {
  readonly #identity: string;
  #lease: Lease | undefined;
  #changedAtMs = 0;
  /**
   * How long we must wait after `#changedAtMs` before taking the Lease, because another process may act as the leader until then.
   * 0 if the Lease is free or ours.
   */
  #holdMs = 0;

  constructor(identity: string) {
    this.#identity = identity;
  }

  get lease(): Lease | undefined {
    return this.#lease;
  }

  /** @param lease the Lease as the API server returned it, or undefined if it does not exist. */
  observe(lease: Lease | undefined, nowMs: number): void {
    const isSame =
      lease?.metadata.uid === this.#lease?.metadata.uid &&
      lease?.metadata.resourceVersion === this.#lease?.metadata.resourceVersion;
    this.#lease = lease;
    if (!isSame) this.#changedAtMs = nowMs;
    if (lease === undefined) return;
    const { holderIdentity: holder, leaseDurationSeconds: seconds } = lease.spec ?? {};
    this.#holdMs = holder && holder !== this.#identity ? (seconds ?? 0) * 1000 : 0;
  }

  step(nowMs: number): LeaseStep {
    if (this.#lease?.spec?.holderIdentity === this.#identity) return "renew";
    // Even if the Lease was deleted, wait for its duration, because its last holder may still be acting.
    if (this.#holdMs === 0 || nowMs - this.#changedAtMs > this.#holdMs) return this.#lease ? "take" : "create";
    return "wait";
  }
}

/**
 * Builds the Lease object to write. It carries the resourceVersion of `current`, if that exists, so that a concurrent change
 * makes the update fail.
 */
export function leaseToWrite(
  current: Lease | undefined,
  options: LeaseOptions,
  now: { readonly wallMs: number; readonly isHeld: boolean },
): Lease {
  const time = microTime(now.wallMs);
  const isOurs = current?.spec?.holderIdentity === options.identity;
  const transitions = current?.spec?.leaseTransitions ?? 0;
  const isNewHolder = current !== undefined && !isOurs;
  return {
    apiVersion: "coordination.k8s.io/v1",
    kind: "Lease",
    metadata: current?.metadata ?? { name: options.name, namespace: options.namespace },
    spec: {
      holderIdentity: now.isHeld ? options.identity : "",
      // When releasing the Lease, write a duration of 1 s, because the API does not accept 0.
      // Another process can still take it at once, since it has no holder.
      leaseDurationSeconds: now.isHeld ? Math.ceil(options.durationMs / 1000) : 1,
      acquireTime: (isOurs ? current?.spec?.acquireTime : undefined) ?? time,
      renewTime: time,
      leaseTransitions: isNewHolder ? transitions + 1 : transitions,
    },
  };
}

/** Formats a time as the API's MicroTime, such as `2026-01-02T03:04:05.678000Z`. */
export function microTime(wallMs: number): string {
  return new Date(wallMs).toISOString().replace("Z", "000Z");
}
