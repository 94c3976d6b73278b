/**
 * Defines the fields that locate an archive and give access to it, and converts them to command-line flags.
 * All resources that name an archive share these fields.
 * Each constraint between fields is checked in two places, with the same message: in CEL for the API server,
 * and in code for local manifests.
 */

import { z } from "zod";
import { nameRef, secretKeyRef, type ValidationRule } from "./fields.ts";

export const ADDRESSING_STYLES = ["VirtualHost", "Path"] as const;

/** The patterns that an archive URL must not match, each with its error message. Each pattern is also valid in CEL. */
const URL_FAULTS = [
  {
    pattern: /[?#]/,
    problem: "may not contain '?' or '#', which end the path of a URL: in a file:// url, write %3F and %23",
  },
  { pattern: /[\t\n\r\f]| $/, problem: "may not contain a tab or a line break, or end with a space" },
] as const;

function describeUrlFault({ input }: { readonly input?: unknown }): string {
  const fault = URL_FAULTS.find(({ pattern }) => pattern.test(String(input)));
  return fault?.problem ?? "must be s3://bucket/prefix or file:///directory";
}

export const archiveUrl = z
  .string()
  .max(1024)
  .regex(/^(s3:\/\/[A-Za-z0-9][-A-Za-z0-9._]*|(s3:\/\/[A-Za-z0-9][-A-Za-z0-9._]*|file:\/\/)\/( *[^?#\s])*)$/, {
    error: describeUrlFault,
  });

export const accessFields = {
  endpoint: z
    .string()
    .max(512)
    .regex(/^https?:\/\/[^/?#@\s]+(\/[^?#\s]*)?$/, "must be a URL without credentials, such as https://s3.example.com")
    .optional()
    .describe("URL of an S3 server other than AWS."),
  region: z
    .string()
    .max(64)
    .regex(/^[A-Za-z0-9][-A-Za-z0-9_]*$/, "must be a region such as eu-central-1")
    .optional()
    .describe("Region of the bucket. Defaults to that of the AWS SDK's configuration."),
  addressingStyle: z
    .enum(ADDRESSING_STYLES)
    .optional()
    .describe(
      "Whether a request names the bucket in its host name or in its path. Defaults to Path with an endpoint, and to VirtualHost without one.",
    ),
  credentialsSecretRef: nameRef
    .optional()
    .describe(
      "Secret with AWS_ACCESS_KEY_ID, AWS_SECRET_ACCESS_KEY and optionally AWS_SESSION_TOKEN. If unset, the AWS SDK's credential chain is used, for example with podTemplate.serviceAccountName.",
    ),
  caSecretRef: secretKeyRef.optional().describe("CA certificates in PEM that verify the endpoint."),
  volumeClaimName: z
    .string()
    .max(253)
    .regex(/^[a-z0-9]([-a-z0-9.]*[a-z0-9])?$/, "must be the name of a PersistentVolumeClaim")
    .optional()
    .describe("PersistentVolumeClaim that holds a file:// archive. The URL's path is a directory of that volume."),
};

const location = z.object({ url: archiveUrl.optional(), ...accessFields });
/** The URL of an archive, and the settings and credentials for accessing it. */
export type ArchiveLocation = z.infer<typeof location> & { readonly url: string };

/**
 * Maps each optional field of an archive's location to the URL scheme that it applies to.
 * For example, `region` is allowed only with an s3:// URL.
 */
const SCHEME_OF_FIELD = {
  endpoint: "s3",
  region: "s3",
  addressingStyle: "s3",
  credentialsSecretRef: "s3",
  caSecretRef: "s3",
  volumeClaimName: "file",
} as const satisfies Record<keyof typeof accessFields, string>;

export function describeScheme(scheme: string): string {
  return `is allowed only if url begins with ${scheme}://: remove it, or set such a url`;
}

export function schemeRule(field: string, scheme: string): ValidationRule {
  return {
    rule: `!has(self.${field}) || (has(self.url) && self.url.startsWith('${scheme}://'))`,
    message: `${field} ${describeScheme(scheme)}`,
  };
}

const LEAVES_VOLUME = "may not have '..' in its path";

export function checkLocation(value: z.infer<typeof location>, context: z.RefinementCtx): void {
  for (const [field, scheme] of Object.entries(SCHEME_OF_FIELD)) {
    if (value[field as keyof typeof accessFields] === undefined || value.url?.startsWith(`${scheme}://`)) continue;
    context.addIssue({ code: "custom", path: [field], message: describeScheme(scheme) });
  }
  if (value.url?.split("/").includes("..")) context.addIssue({ code: "custom", path: ["url"], message: LEAVES_VOLUME });
}

/**
 * Returns one CEL rule for each known mistake in `faults`. The rule refuses `field` if it matches the mistake's pattern.
 * The user then gets a specific explanation, whereas a failed `pattern` in the schema gives only a generic message.
 */
export function faultRules(
  field: string,
  faults: readonly { readonly pattern: RegExp; readonly problem: string }[],
): ValidationRule[] {
  return faults.map(({ pattern, problem }) => ({
    rule: `!has(self.${field}) || !self.${field}.matches(r'${pattern.source}')`,
    message: `${field} ${problem}`,
  }));
}

export const LOCATION_RULES: readonly ValidationRule[] = [
  ...Object.entries(SCHEME_OF_FIELD).map(([field, scheme]) => schemeRule(field, scheme)),
  { rule: "!has(self.url) || !(self.url + '/').contains('/../')", message: `url ${LEAVES_VOLUME}` },
  ...faultRules("url", URL_FAULTS),
  // This rule applies only on Kubernetes, so `checkLocation` lacks it.
  // In a local cluster, a file:// URL names a directory on the machine and needs no claim.
  {
    rule: "!has(self.url) || !self.url.startsWith('file://') || has(self.volumeClaimName)",
    message: "a file:// url needs volumeClaimName, the PersistentVolumeClaim that holds the directory",
  },
];

/** The flags, without their dashes, of every `pika` subcommand that reads an archive. */
export const STORE_FLAGS = ["url", "endpoint", "region", "addressing-style", "ca-file"] as const;

/** The fields of an archive location that are passed to a process unchanged, as flags. */
export type StoreSettings = Pick<ArchiveLocation, "url" | "endpoint" | "region" | "addressingStyle">;

/**
 * Converts an archive location to command-line flags.
 * @param caFile the path of the file with the CA from `caSecretRef`, if that field is set.
 */
export function storeFlagsOf(
  { url, endpoint, region, addressingStyle }: StoreSettings,
  caFile: string | undefined,
): Record<(typeof STORE_FLAGS)[number], string | undefined> {
  return { url, endpoint, region, "addressing-style": addressingStyle, "ca-file": caFile };
}
