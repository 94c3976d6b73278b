/**
 * Converts the S3 client's errors to a code, a cause and a remedy, and decides whether a retry may help.
 * The cause names the party that failed: the store, its KMS, STS or a proxy.
 * The server's error message is omitted where it could contain credentials.
 */

import { CredentialFailure } from "./credential-failures.ts";
import {
  explainConnection,
  explainProxyReply,
  isOverloaded,
  KEYS,
  nameOf,
  type S3Failure,
  statusOfWholeReply,
  textOf,
  withProxy,
} from "./request-failures.ts";

/** The settings of the request that failed. */
export interface FailedRequest {
  readonly isPut?: boolean;
  readonly endpoint?: string;
  readonly addressingStyle?: string | undefined;
  readonly sseAlgorithm?: string | undefined;
  /** The URL of the proxy that the request went through, without credentials. */
  readonly proxy?: string | undefined;
}

const WRONG_CREDENTIALS = /^(InvalidAccessKeyId|SignatureDoesNotMatch|InvalidToken(Id)?|InvalidSecurity)$/;
const WRONG_REGION =
  /^(PermanentRedirect|AuthorizationHeaderMalformed|IllegalLocationConstraintException|InvalidRegion(Name)?)$/;
/** The error codes with which Alibaba OSS and Tencent COS refuse path-style URLs. */
const PATH_STYLE_REFUSED = /^(SecondLevelDomainForbidden|PathStyleDomainForbidden)$/;
/** The codes of GCS, R2 and OSS for a put or delete that a lock or a retention policy forbids. */
const LOCKED = /^(RetentionPolicyNotMet|ObjectUnderActiveHold|ObjectLocked(ByBucketPolicy)?|FileImmutable)$/i;
const RENEW = "renew AWS_SESSION_TOKEN and its keys; with an IAM role, look in the log for why STS did not renew them";
const STYLE = "addressingStyle (--addressing-style)";
const ENCRYPTION = "serverSideEncryption (--sse-algorithm)";

/**
 * Explains an error reply that comes from KMS, or returns undefined for other replies.
 * It also checks the message text, because AWS reports a missing KMS permission with S3's ordinary AccessDenied code.
 */
function explainKmsReply(error: Error, status: number, { isPut }: FailedRequest): S3Failure | undefined {
  const name = nameOf(error);
  const isKmsCode = /^kms[.:]/i.test(name);
  const isKmsDenial = name === "AccessDenied" && /\bkms:[A-Z]|ciphertext refers to/.test(error.message);
  if (!isKmsCode && !isKmsDenial) return undefined;
  const reply = `${status} ${name}`;
  if (isOverloaded(name, status)) {
    const remedy = "check the health and the request quota of KMS, or turn on the bucket's S3 Bucket Key";
    return { code: "StoreUnavailable", cause: `KMS is not available (${reply})`, remedy, isTransient: true };
  }
  if (status === 403 || name.includes("AccessDenied")) {
    const remedy = `allow ${isPut ? "kms:GenerateDataKey" : "kms:Decrypt"} in the policies of the credentials and of the key, and check that the key exists`;
    return { code: "KmsAccessDenied", cause: `KMS refuses the use of the key (${reply})`, remedy };
  }
  const unusable = (state: string, remedy: string) => ({
    code: "KmsKeyUnusable",
    cause: `the KMS key ${state} (${reply})`,
    remedy,
  });
  if (name.includes("Disabled")) return unusable("is disabled", "enable it");
  if (name.includes("InvalidState")) return unusable("is pending deletion or import", "cancel that, and enable it");
  const remedy = isPut
    ? "set serverSideEncryption.kmsKeyID (--sse-kms-key-id) or the bucket's default key to a symmetric key in the bucket's region"
    : "the object can be read only with the key that encrypted it, so make that key available";
  return unusable(name.includes("NotFound") ? "does not exist" : "cannot be used", remedy);
}

/**
 * Explains an error reply that concerns the addressing style, the encryption setting or the proxy.
 * Returns undefined for other replies.
 */
function explainSettings(error: Error, status: number, request: FailedRequest): S3Failure | undefined {
  const name = nameOf(error);
  const reply = `${status} ${name}`.trim();
  if (PATH_STYLE_REFUSED.test(name)) {
    const cause = `the server refuses path-style URLs (${reply})`;
    return { code: "BadStoreEndpoint", cause, remedy: `set ${STYLE} to VirtualHost` };
  }
  const isAboutEncryption = status === 501 || (status === 400 && /encrypt|kms/i.test(name + error.message));
  if (request.isPut && request.sseAlgorithm && isAboutEncryption) {
    const cause = `the server refuses the encryption ${request.sseAlgorithm} (${reply}: ${textOf(error)})`;
    return { code: "EncryptionRefused", cause, remedy: `set up that encryption in the store, or change ${ENCRYPTION}` };
  }
  // A reply without an S3 error code probably comes from the proxy.
  // This applies only to http:// endpoints, because a proxy cannot inject a reply into a TLS tunnel.
  if (
    request.proxy !== undefined &&
    /^http:/i.test(request.endpoint ?? "") &&
    name === "" &&
    [403, 407, 502, 503, 504].includes(status)
  ) {
    return explainProxyReply(status, "the server");
  }
  return undefined;
}

function adviseOnCredentials(errorName: string): string {
  if (errorName.startsWith("InvalidToken")) return `check that AWS_SESSION_TOKEN is set and belongs to ${KEYS}`;
  // MinIO forgets temporary credentials when they expire, and then answers as it does for an unknown key.
  if (errorName === "InvalidAccessKeyId") return `check ${KEYS}; if they are temporary and have expired, ${RENEW}`;
  return `check ${KEYS}`;
}

function explainReply(error: Error, status: number, request: FailedRequest): S3Failure {
  const name = nameOf(error);
  const cause = `the server answers ${status} ${name}`.trim();
  if (name === "ExpiredToken" || name === "TokenRefreshRequired") {
    return {
      code: "StoreCredentialsRefused",
      cause: `the temporary credentials have expired (${cause})`,
      remedy: RENEW,
    };
  }
  if (name === "NoSuchBucket") {
    // Mention the addressing style: a server that is not set up for virtual hosts mistakes the key's first part for the bucket.
    const style = request.addressingStyle === "VirtualHost" ? ` or ${STYLE}` : "";
    const remedy = `create it, or correct the URL${style}`;
    return { code: "BucketNotFound", cause: "the bucket does not exist", remedy };
  }
  if (WRONG_CREDENTIALS.test(name) || status === 401) {
    return {
      code: "StoreCredentialsRefused",
      cause: `the credentials are refused (${cause})`,
      remedy: adviseOnCredentials(name),
    };
  }
  if (name === "RequestTimeTooSkewed") return { code: "ClockSkewed", cause, remedy: "correct this machine's clock" };
  if (WRONG_REGION.test(name) || status === 301) {
    return { code: "BadStoreRegion", cause, remedy: "set the region to that of the bucket" };
  }
  if (status === 507 || /Quota|StorageFull/.test(name)) {
    return { code: "StoreFull", cause, remedy: "raise the bucket's quota, or shorten the retention" };
  }
  if (name === "InvalidObjectState") {
    return { code: "StoreFailed", cause, remedy: "move the archive's objects back from cold storage" };
  }
  if (LOCKED.test(name)) {
    return { code: "ObjectLocked", cause: `the object is locked (${cause})`, remedy: "wait until its lock has ended" };
  }
  if (status === 403) {
    const policy = request.isPut ? `; if the bucket's policy demands encryption, ${ENCRYPTION} must match it` : "";
    const remedy = `check that the bucket exists, and that the credentials have s3:ListBucket, s3:GetObject, s3:PutObject and s3:DeleteObject${policy}`;
    return { code: "StoreAccessDenied", cause, remedy };
  }
  if (isOverloaded(name, status)) {
    return {
      code: "StoreUnavailable",
      cause,
      remedy: "check the server's health and its rate limits",
      isTransient: true,
    };
  }
  const remedy = "check that the endpoint is that of an S3 server, with the right scheme and port";
  return { code: "StoreFailed", cause: `${cause} (${textOf(error)})`, remedy };
}

export function explainS3Failure(error: unknown, request: FailedRequest = {}): S3Failure {
  if (error instanceof CredentialFailure) return error.failure;
  const status = statusOfWholeReply(error);
  if (status === undefined || !(error instanceof Error)) {
    const suspects = request.addressingStyle === "VirtualHost" ? `the endpoint, ${STYLE}` : "the endpoint";
    return withProxy(explainConnection(error, suspects), request.proxy);
  }
  const failure =
    explainKmsReply(error, status, request) ??
    explainSettings(error, status, request) ??
    explainReply(error, status, request);
  return nameOf(error) === "" ? withProxy(failure, request.proxy) : failure;
}
