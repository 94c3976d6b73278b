/** The subset of a Kubernetes Secret that manifests of local clusters use: named values, in plain text or base64. */

import { z } from "zod";
import { objectMeta } from "./fields.ts";

export const secret = z.strictObject({
  apiVersion: z.literal("v1"),
  kind: z.literal("Secret"),
  metadata: objectMeta.extend({ name: z.string().min(1).max(253) }),
  type: z.string().max(253).optional(),
  immutable: z.boolean().optional(),
  data: z.record(z.string().max(253), z.base64()).optional(),
  stringData: z.record(z.string().max(253), z.string()).optional(),
});

export type Secret = z.infer<typeof secret>;

/**
 * Returns the value of a Secret's key as text, or undefined if the key is missing.
 * `stringData` takes precedence over `data`, as in Kubernetes.
 */
export function secretValue(object: Secret, key: string): string | undefined {
  const plain = object.stringData?.[key];
  if (plain !== undefined) return plain;
  const encoded = object.data?.[key];
  return encoded === undefined ? undefined : Buffer.from(encoded, "base64").toString("utf8");
}

/**
 * Describes why a password from a Secret is unusable, or returns undefined if it is valid.
 * A trailing line break, as `echo` adds, is refused because every client would have to send it.
 * A password that is not UTF-8 is refused because no client could send it.
 */
export function findPasswordFault(password: string): string | undefined {
  if (password === "") return "is empty";
  if (password.includes("\uFFFD")) return "is not UTF-8 text";
  if (/[\r\n]/.test(password)) return "has a line break in it: write the value with printf, not echo";
  return undefined;
}
