/** Asks the API server whether it would admit a new object. A dry run goes through quotas, LimitRanges, Pod Security and webhooks. */

import { messageOf } from "../../node/base/errors.ts";
import { statusOf } from "../kube/api-error.ts";
import type { KubeObject, Resource } from "../kube/core/api-object.ts";
import type { KubeClient } from "../kube/kube-client.ts";
import { isRightMissing } from "./forbidden.ts";

export interface ClientCall {
  readonly client: KubeClient;
  readonly signal: AbortSignal;
}

export interface Refusal {
  readonly message: string;
  /** Whether RBAC forbids the operator's dry run. That says nothing about the StatefulSet controller's own request. */
  readonly isRightMissing: boolean;
}

/**
 * Returns the API server's refusal of the object, or undefined if it would admit it.
 * @throws if the API server is overloaded or failing, because the dry run is then inconclusive.
 */
export async function tryCreation(
  resource: Resource,
  object: KubeObject,
  { client, signal }: ClientCall,
): Promise<Refusal | undefined> {
  try {
    await client.create(resource, object, { signal, isDryRun: true });
    return undefined;
  } catch (error) {
    const status = statusOf(error);
    const message = messageOf(error);
    // An unreachable webhook counts as a refusal, because it would block the real object too.
    const isServerError = status === undefined || status === 429 || (status >= 500 && !message.includes("webhook"));
    if (isServerError) throw error;
    // A 409 (name already exists) counts as success. The old object still has that name, and the API server detects the conflict
    // only after all admission checks have passed.
    if (status === 409 || /not support dry.?run/i.test(message)) return undefined;
    return { message: normalizeRefusal(message), isRightMissing: isRightMissing(error) };
  }
}

/** Whether a ResourceQuota has refused the object. Kubernetes gives that refusal no code of its own. */
export function isQuotaExceeded({ message }: Refusal): boolean {
  return message.includes("exceeded quota");
}

/**
 * Removes the noise from a refusal message: the prefix that names our dry-run request, and ephemeral port numbers.
 * A changing port would change the status each time, and each status change triggers another reconcile.
 */
function normalizeRefusal(message: string): string {
  const refusal = message.replace(/^create \w+ [^:]*: (\d{3} ?\w*: )?/, "");
  return refusal.replace(/:\d+->/g, "->");
}
