/**
 * The schemas of fields that several resources share: names, quantities, references, bounded maps and validation rules.
 * They follow the project's API conventions:
 * - Every list, map and string has a maximum size.
 * - Every quantity has a pattern.
 * - Unknown fields are refused, so that a misspelt field is never silently ignored.
 */

import { z } from "zod";
import { parseSize, SIZE_PATTERN, suggestSize, toWholeSize } from "../../../node/base/text/sizes.ts";

/**
 * A CEL rule that the API server checks (Kubernetes, "Validation rules").
 * A rule that uses `oldSelf` compares with the previous value, and is checked only on updates.
 */
export interface ValidationRule {
  readonly rule: string;
  readonly message: string;
  /** A CEL expression that computes the error message, so that the message can quote a value. It takes precedence over `message`. */
  readonly messageExpression?: string;
  /** The field that the validation error is reported for. */
  readonly fieldPath?: string;
}

/** The schema metadata that adds CEL validation rules to the CRD. */
export function withRules(rules: readonly ValidationRule[]): Record<string, unknown> {
  return { "x-kubernetes-validations": rules };
}

/** Marks a list as a map with these key fields, so that each entry can have its own field manager. */
export function listMap(...keys: readonly string[]): Record<string, unknown> {
  return { "x-kubernetes-list-type": "map", "x-kubernetes-list-map-keys": keys };
}

/** Marks a list as atomic: one field manager owns the whole list. */
export const ATOMIC_LIST = { "x-kubernetes-list-type": "atomic" };

/** A map of at most `max` entries. */
export function boundedMap<T extends z.ZodType>(value: T, max: number) {
  return z
    .record(z.string().max(317), value)
    .refine((map) => Object.keys(map).length <= max, { message: `may have at most ${max} entries` })
    .meta({ maxProperties: max });
}

/**
 * The name of a resource: an RFC 1035 label.
 * It is limited to 40 characters, because the names of child objects add suffixes to it.
 */
export const resourceName = z
  .string()
  .max(40)
  .regex(
    /^[a-z]([-a-z0-9]*[a-z0-9])?$/,
    "must be lower-case letters, digits and '-', starting with a letter (RFC 1035)",
  );

/**
 * Makes the API server check `metadata.name` as the schema `resourceName` does.
 * It is a CEL rule because a CRD's schema may not describe `metadata`.
 */
export const RESOURCE_NAME_RULE: ValidationRule = {
  rule: "self.metadata.name.size() <= 40 && self.metadata.name.matches('^[a-z]([-a-z0-9]*[a-z0-9])?$')",
  message:
    "metadata.name must be at most 40 lower-case letters, digits and '-', starting with a letter (RFC 1035), because the names of child objects are derived from it",
};

const SIZE_FAULT = "must be an amount such as 10Gi or 1.5Gi";

function describeSizeFault({ input }: { readonly input?: unknown }): string {
  const advice = suggestSize(String(input));
  return advice === undefined ? SIZE_FAULT : `${SIZE_FAULT}: ${advice}`;
}

const SIZE_RULE: ValidationRule = {
  rule: `type(self) == string && self.matches(r'${SIZE_PATTERN.source}')`,
  message: `${SIZE_FAULT}: write a number with the unit Ki, Mi, Gi or Ti (powers of 1024) or k, M, G or T (powers of 1000), such as 20Gi for 20GB and 500Mi for 500m`,
};

/**
 * A size in bytes, written as a Kubernetes quantity: `10Gi`, `1.5Gi`, `500M`, `"1024"`.
 * Parsing removes fractions, so `1.5Gi` becomes `1536Mi`.
 *
 * An unquoted integer such as 20 is invalid. The CRD still declares the type int-or-string, so that the error comes from our CEL
 * rule, which asks for a unit.
 * With the type string, the API server would ask for a string. The user might then write "20", and get 20 bytes.
 */
export const quantity = z
  .string({ error: describeSizeFault })
  .max(20, { error: "may have at most 20 characters" })
  .regex(SIZE_PATTERN, { error: describeSizeFault })
  .overwrite(toWholeSize)
  .meta({ "x-kubernetes-int-or-string": true, ...withRules([SIZE_RULE]) });

/** Converts a size such as `10Gi` to bytes. `text` must have passed the schema `quantity`. */
export function bytesOfQuantity(text: string): number {
  return parseSize(text) ?? Number.NaN;
}

export const secretKeyRef = z.strictObject({
  name: z.string().min(1).max(253).describe("Name of the Secret, in the same namespace."),
  key: z.string().min(1).max(253).describe("Key within the Secret."),
});
export const nameRef = z.strictObject({
  name: z.string().min(1).max(253).describe("Name of the object, in the same namespace."),
});

/** The schema of a resource's `metadata`. Only `name` and `namespace` are validated, and other fields are accepted unchecked. */
export const objectMeta = z.looseObject({ name: resourceName, namespace: z.string().max(63).optional() });

export const API_GROUP = "pika.io";
export const API_VERSION = "pika.io/v1alpha1";
