/**
 * Reads and changes the Secrets of teams, in namespaces that the operator may or may not watch.
 * It needs only `get` and `patch`. A merge patch cannot create a Secret, and names the version that the change was planned for.
 */

import { messageOf } from "../../../node/base/errors.ts";
import { statusOf } from "../../kube/api-error.ts";
import { requireFresh } from "../../kube/fence.ts";
import { SECRETS, type Secret } from "../../kube/secret-reader.ts";
import type { Why } from "../core/conditions.ts";
import { isRightMissing } from "../forbidden.ts";
import type { TableContext } from "../table/context.ts";
import { textsOf } from "../tls/certificate-reader.ts";
import type { Delivery } from "./core/deliveries.ts";
import { planEmptying, type SecretChanges, type TeamSecret } from "./core/team-secret.ts";

/** The time for all requests of one step, so that a slow admission webhook in a team's namespace cannot hold up the table. */
const STEP_TIMEOUT_MS = 5000;

/** Create one for each step of a reconcile. All methods throw the errors of the API client. */
export class TeamSecrets {
  readonly signal: AbortSignal;
  readonly #context: TableContext;

  constructor(context: TableContext) {
    this.#context = context;
    this.signal = AbortSignal.any([context.signal, AbortSignal.timeout(STEP_TIMEOUT_MS)]);
  }

  /** Reads the Secret from the cache if a watch keeps that current, and otherwise from the API server. */
  async read(delivery: Delivery): Promise<TeamSecret | undefined> {
    const { namespace, name } = delivery;
    const reader = this.#context.watchedSecrets(namespace);
    return reader ? decode(await reader.read(namespace, name, { signal: this.signal })) : this.#get(delivery);
  }

  /** Removes the login `source` from the Secret. It reads no cache, which might not show the last write yet. */
  async empty(delivery: Delivery, source: string): Promise<void> {
    const secret = await this.#get(delivery);
    if (secret) await this.change(secret, planEmptying(secret, source));
  }

  /** Fails with 409 if the Secret has changed since it was read. */
  async change({ metadata }: TeamSecret, changes: SecretChanges): Promise<void> {
    const entries = Object.entries(changes);
    if (entries.length === 0) return;
    const { runtime } = this.#context;
    const { namespace = "", name = "", uid, resourceVersion } = metadata;
    requireFresh({ isFresh: runtime.isLeading }, `change the Secret ${namespace}/${name}`);
    const data = entries.map(([key, text]) => [key, text === null ? null : Buffer.from(text).toString("base64")]);
    const body = { metadata: { uid, resourceVersion }, data: Object.fromEntries(data) };
    await runtime.client.merge(SECRETS, { scope: { namespace, name }, body, signal: this.signal });
  }

  async #get({ namespace, name }: Delivery): Promise<TeamSecret | undefined> {
    const { client } = this.#context.runtime;
    return decode(await client.get<Secret>(SECRETS, { namespace, name }, { signal: this.signal }));
  }
}

function decode(secret: Secret | undefined): TeamSecret | undefined {
  return secret && { metadata: secret.metadata, texts: textsOf(secret) };
}

/** Whether the API server refused a request for a cause that only a person can remove: RBAC, a policy or `immutable`. */
export function isRefusal(error: unknown): boolean {
  return [400, 403, 422].includes(statusOf(error) ?? 0);
}

/** Converts the error of a request for a team's Secret into a fault of its delivery. */
export function faultOf(error: unknown): Why {
  if (statusOf(error) === 409) return { reason: "Pending", message: "the Secret has just changed" };
  if (!isRightMissing(error)) return { reason: "Failed", message: messageOf(error) };
  const message = `the operator needs get and patch on this Secret, which a Role in its namespace can grant: ${messageOf(error)}`;
  return { reason: "Forbidden", message };
}
