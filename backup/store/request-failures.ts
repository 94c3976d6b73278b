/** Explains the connection, TLS and proxy failures of the AWS SDK's requests, both to the store and to STS. */

import { codeOf, messageOf } from "../../node/base/errors.ts";

export interface S3Failure {
  readonly code: string;
  readonly cause: string;
  readonly remedy: string;
  readonly isTransient?: true;
}

/** An error that already has its explanation. Our callbacks throw it inside the SDK, which passes it on to the request's caller. */
export class KnownFailure extends Error {
  readonly failure: S3Failure;

  constructor(failure: S3Failure) {
    super(failure.cause);
    this.failure = failure;
  }
}

const MAX_TEXT_LENGTH = 200;
export const KEYS = "AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY (on Kubernetes, the Secret of credentialsSecretRef)";
const GIVE_CA = "give its CA with --ca-file (on Kubernetes, caSecretRef), and use a host name that it is valid for";
const CHECK_PROXY = "check HTTPS_PROXY or HTTP_PROXY and the proxy, or add the host to NO_PROXY";
const UNTRUSTED = /CERT|^UNABLE_TO_(VERIFY|GET_ISSUER)|^INVALID_(CA|PURPOSE)$/;
const NOT_TLS = /wrong version number|packet length too long/;

/** The HTTP status of the reply that caused the error, if there was a reply. */
export function statusOf(error: unknown): number | undefined {
  return (error as { $metadata?: { httpStatusCode?: number } } | undefined)?.$metadata?.httpStatusCode;
}

export function textOf(error: unknown): string {
  // Fall back to the error's code. A connection to a host with several addresses fails with an AggregateError,
  // which has no message.
  const [line] = (messageOf(error) || (codeOf(error) ?? "no reason given")).split("\n");
  return (line ?? "").replace(/\p{Cc}/gu, " ").slice(0, MAX_TEXT_LENGTH);
}

/** The error code in a reply; "" if it has none. */
export function nameOf({ name }: Error): string {
  return /^[\w.:]{1,64}$/.test(name) && !/^(Unknown|Error$)/.test(name) ? name : "";
}

export function isOverloaded(name: string, status: number): boolean {
  return (status >= 500 && status !== 501) || status === 429 || status === 408 || /^RequestTimeout$|Throttl/.test(name);
}

/**
 * Explains an HTTP error status from a proxy.
 * @param target the host that the proxy was asked to reach.
 */
export function explainProxyReply(status: number, target: string): S3Failure {
  if (status === 407) {
    const remedy = "give the right user and password in HTTPS_PROXY or HTTP_PROXY, as http://user:password@host:port";
    return { code: "ProxyRefused", cause: "the proxy refuses the login (407)", remedy };
  }
  if (status >= 500) {
    const cause = `the proxy cannot reach ${target} (${status})`;
    return { code: "StoreUnreachable", cause, remedy: CHECK_PROXY, isTransient: true };
  }
  const remedy = "allow the host in the proxy, or add it to NO_PROXY";
  return { code: "ProxyRefused", cause: `the proxy refuses to connect to ${target} (${status})`, remedy };
}

/** Explains why a connection to a proxy failed before the proxy answered. */
export function explainProxyFailure(error: unknown): S3Failure {
  if (UNTRUSTED.test(codeOf(error) ?? "")) return describeUntrusted("proxy", error);
  const reason = NOT_TLS.test(messageOf(error)) ? "it does not speak TLS, so write http:// in its URL" : textOf(error);
  const cause = `the connection to the proxy failed (${reason})`;
  return { code: "StoreUnreachable", cause, remedy: CHECK_PROXY, isTransient: true };
}

function describeUntrusted(party: string, error: unknown): S3Failure {
  const cause = `the ${party}'s certificate is not trusted (${textOf(error).split(";")[0]})`;
  return { code: "StoreCertificateUntrusted", cause, remedy: GIVE_CA };
}

/**
 * Returns the reply's HTTP status, or undefined if the connection broke.
 * A connection can break even in the body of a successful reply.
 */
export function statusOfWholeReply(error: unknown): number | undefined {
  const isBroken = codeOf(error)?.startsWith("ECONN") || (error as Error | undefined)?.name === "TimeoutError";
  return isBroken ? undefined : statusOf(error);
}

/**
 * Explains why a request got no complete reply.
 * @param suspects the settings that the user should check, such as "the endpoint".
 */
export function explainConnection(error: unknown, suspects: string): S3Failure {
  if (error instanceof KnownFailure) return error.failure;
  const code = codeOf(error) ?? "";
  if (code === "InvalidOption") return { code, cause: "the proxy cannot be used", remedy: messageOf(error) };
  if (code === "ERR_INVALID_CHAR") {
    const cause = "the credentials contain a line break or another invalid character";
    return { code: "StoreCredentialsRefused", cause, remedy: `check ${KEYS}` };
  }
  if (UNTRUSTED.test(code)) return describeUntrusted("server", error);
  if (NOT_TLS.test(messageOf(error))) {
    const remedy = "check the endpoint's scheme and port";
    return { code: "BadStoreEndpoint", cause: "the server does not speak TLS", remedy };
  }
  const remedy = `check ${suspects}, the network and the server`;
  if (error instanceof Error && error.name === "TimeoutError" && code === "") {
    return { code: "StoreTimeout", cause: "the server does not answer in time", remedy, isTransient: true };
  }
  return { code: "StoreUnreachable", cause: `the connection failed (${textOf(error)})`, remedy, isTransient: true };
}

export function withProxy(failure: S3Failure, proxy: string | undefined): S3Failure {
  return proxy === undefined ? failure : { ...failure, cause: `${failure.cause}, through the proxy ${proxy}` };
}
