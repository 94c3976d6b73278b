/**
 * `spec.inheritedMetadata` of a PikaCluster. Keys and values are checked as Kubernetes checks them ("Labels and
 * Selectors", "Annotations"), because one invalid entry would make the API server refuse every object of the cluster.
 */

import { z } from "zod";
import { boundedMap, withRules } from "../fields.ts";

const MAX_ENTRIES = 64;
const DNS_LABEL = "[a-z0-9]([-a-z0-9]*[a-z0-9])?";
const NAME = "[A-Za-z0-9]([-A-Za-z0-9_.]{0,61}[A-Za-z0-9])?";
const KEY = `^(${DNS_LABEL}([.]${DNS_LABEL})*/)?${NAME}$`;
const KEY_MESSAGE =
  "each key must be a name of at most 63 letters, digits, '-', '_' and '.', with an optional DNS prefix, such as example.com/team";

function metadataMap(value: z.ZodString) {
  const pattern = new RegExp(KEY);
  return boundedMap(value, MAX_ENTRIES)
    .refine((map) => Object.keys(map).every((key) => pattern.test(key)), { message: KEY_MESSAGE })
    .meta({
      maxProperties: MAX_ENTRIES,
      ...withRules([{ rule: `self.all(key, key.matches('${KEY}'))`, message: KEY_MESSAGE }]),
    });
}

const labelValue = z
  .string()
  .max(63)
  .regex(
    new RegExp(`^(${NAME})?$`),
    "must have only letters, digits, '-', '_' and '.', and begin and end with a letter or digit",
  );

export const inheritedMetadata = z.strictObject({
  labels: metadataMap(labelValue).optional().describe("Labels for every object of the cluster."),
  annotations: metadataMap(z.string().max(4096)).optional().describe("Annotations for every object of the cluster."),
});
