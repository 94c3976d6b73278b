/** Asks the API server whether it would admit a new object. A dry run goes through quotas, LimitRanges, Pod Security and webhooks. */

import { messageOf } from "../../node/base/errors.ts";
import { statusOf } from "../kube/api-error.ts";
import type { KubeObject, Resource } from "../kube/core/api-object.ts";
import type { KubeClient } from "../kube/kube-client.ts";
import { QUOTAS } from "../resources/kinds.ts";
import { findExceededQuota, type Quota, type Replacement } from "./core/quotas.ts";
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

export interface ReplacementTrial {
  readonly resource: Resource;
  readonly object: KubeObject;
  /** Returns what the new and the old object count against quotas, or undefined if that is unknown. */
  readonly predict: () => Promise<Replacement | undefined>;
}

/**
 * Like `tryCreation`, for an object that is created only after the one that it replaces is gone.
 * Quotas are the last step of admission, so their refusal shows that all other checks have passed. It is overruled only if the
 * namespace's quotas explain it, and all of them have room without the old object.
 */
export async function tryReplacement(
  { resource, object, predict }: ReplacementTrial,
  call: ClientCall,
): Promise<Refusal | undefined> {
  const refusal = await tryCreation(resource, object, call);
  if (!refusal || !isFromQuota(refusal)) return refusal;
  try {
    const quotas = await Array.fromAsync(listAll<Quota>(QUOTAS, object.metadata.namespace ?? "", call));
    const replacement = await predict();
    if (!replacement || findExceededQuota(quotas, { added: replacement.added }) === undefined) return refusal;
    const message = findExceededQuota(quotas, replacement);
    return message === undefined ? undefined : { message, isRightMissing: false };
  } catch (error) {
    if (!isRightMissing(error)) throw error;
    const message = `a quota is full, and the operator cannot check whether the old one frees enough: ${messageOf(error)}`;
    return { message, isRightMissing: false };
  }
}

/** Kubernetes gives a quota's refusal the same code and reason as Pod Security's, so only these words distinguish the two. */
function isFromQuota({ message }: Refusal): boolean {
  return message.includes("exceeded quota");
}

const PAGE_OBJECTS = "250";

/** Lists a namespace's objects at the API server. */
export async function* listAll<T>(
  resource: Resource,
  namespace: string,
  { client, signal }: ClientCall,
): AsyncGenerator<T> {
  let token = "";
  do {
    const parameters = { limit: PAGE_OBJECTS, ...(token && { continue: token }) };
    const page = await client.listPage(resource, { namespace, parameters, signal });
    yield* page.items as readonly T[];
    token = page.continueToken;
  } while (token);
}

/**
 * Removes the noise from a refusal message: the prefix that names our dry-run request, and ephemeral port numbers.
 * A changing port would change the status each time, and each status change triggers another reconcile.
 */
function normalizeRefusal(message: string): string {
  const refusal = message.replace(/^create \w+ [^:]*: (\d{3} ?\w*: )?/, "");
  return refusal.replace(/:\d+->/g, "->");
}
