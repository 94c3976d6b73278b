/**
 * Plans the changes to a team's Secret. Pure.
 * The operator changes only the keys that it wrote. It lists them in the key `RECEIPT`, with the login that they belong to.
 * That is a key and not an annotation, so that no tool can drop the list and keep the values.
 */

import { z } from "zod";
import { parseJson } from "../../../../node/base/plain-data.ts";
import { CONNECTION_FROM } from "../../../api/v1alpha1/table/delivery.ts";
import type { ObjectMeta } from "../../../kube/core/api-object.ts";
import type { SecretTexts } from "../../../resources/certificates.ts";
import type { Why } from "../../core/conditions.ts";

const RECEIPT = "pika-delivery";

const receiptSchema = z.object({ from: z.string(), keys: z.array(z.string()) });

export interface TeamSecret {
  readonly metadata: ObjectMeta;
  readonly texts: SecretTexts;
}

/** New values by key. Null removes a key. */
export type SecretChanges = Readonly<Record<string, string | null>>;

function receiptOf({ texts }: TeamSecret): z.infer<typeof receiptSchema> | undefined {
  return receiptSchema.safeParse(parseJson(texts[RECEIPT] ?? "")).data;
}

export function isFilledFrom(secret: TeamSecret | undefined, source: string): boolean {
  return secret !== undefined && receiptOf(secret)?.from === source;
}

/** Returns the entries that the operator has written for the login `source`, without the team's own keys. */
export function readDelivered(secret: TeamSecret, source: string): SecretTexts {
  const receipt = receiptOf(secret);
  const keys = receipt?.from === source ? receipt.keys : [];
  return Object.fromEntries(Object.entries(secret.texts).filter(([key]) => keys.includes(key)));
}

/**
 * Says what the team still has to do to ask for the login `source`.
 * Whoever edits a PikaTable can list any Secret of any namespace, so the fault must not even show whether the Secret exists.
 */
export function findConsentFault(secret: TeamSecret | undefined, source: string): Why | undefined {
  if (secret?.metadata.annotations?.[CONNECTION_FROM] === source) return undefined;
  const message = `the Secret is missing or does not ask for this login: create it empty if necessary, and give it the annotation ${CONNECTION_FROM}=${source}`;
  return { reason: "NotRequested", message };
}

/** Returns the changes that remove the login `source`. There are none if the Secret holds another login, or no login. */
export function planEmptying(secret: TeamSecret, source: string): SecretChanges {
  const receipt = receiptOf(secret);
  return receipt?.from === source ? diff(secret, [...receipt.keys, RECEIPT], {}) : {};
}

/**
 * Returns the changes that put `entries` in the place of whatever the operator wrote before, also for another login.
 * `taken` lists the entries that are left out, because the team has keys of the same names.
 */
export function planFilling(
  secret: TeamSecret,
  source: string,
  entries: SecretTexts,
): { readonly changes: SecretChanges; readonly taken: readonly string[] } {
  const written = receiptOf(secret)?.keys ?? [];
  const taken = Object.keys(entries).filter((key) => Object.hasOwn(secret.texts, key) && !written.includes(key));
  const own = Object.entries(entries).filter(([key]) => !taken.includes(key));
  const receipt = JSON.stringify({ from: source, keys: own.map(([key]) => key).toSorted() });
  return { changes: diff(secret, written, { ...Object.fromEntries(own), [RECEIPT]: receipt }), taken };
}

function diff({ texts }: TeamSecret, written: readonly string[], wanted: SecretTexts): SecretChanges {
  const removed = written.filter((key) => Object.hasOwn(texts, key) && !Object.hasOwn(wanted, key));
  const changed = Object.entries(wanted).filter(([key, text]) => texts[key] !== text);
  return Object.fromEntries([...removed.map((key) => [key, null]), ...changed]);
}
