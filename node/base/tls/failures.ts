/**
 * Translates the TLS error codes of Node and OpenSSL into messages that say whose certificate is wrong and what to do.
 * For an unknown code, the original message is reported.
 */

import type { TLSSocket } from "node:tls";
import { codeOf, messageOf } from "../errors.ts";

const OTHER_CA = "its certificate was issued by a CA that is not trusted here: both sides need a common CA in ca.crt";
const NO_TLS = "it does not speak TLS, or not a supported version: both sides need --inner-tls-dir, or neither";
const NO_CERTIFICATE = "it presents no certificate: it needs --inner-tls-dir";

/** Maps Node's error codes for a failed TLS connection to explanations for the user. In these texts, "it" is the remote process. */
const FAILURES: Readonly<Record<string, string>> = {
  CERT_HAS_EXPIRED: "its certificate has expired, or that of its CA: issue a new one",
  CERT_NOT_YET_VALID: "its certificate is not valid yet: compare the clocks of both machines",
  UNABLE_TO_VERIFY_LEAF_SIGNATURE: OTHER_CA,
  UNABLE_TO_GET_ISSUER_CERT: OTHER_CA,
  UNABLE_TO_GET_ISSUER_CERT_LOCALLY: OTHER_CA,
  SELF_SIGNED_CERT_IN_CHAIN: OTHER_CA,
  DEPTH_ZERO_SELF_SIGNED_CERT: OTHER_CA,
  CERT_SIGNATURE_FAILURE: OTHER_CA,
  INVALID_PURPOSE: "its certificate has the wrong key usage: it needs serverAuth and clientAuth",
  // The HTTP parser fails with this code when a plain request is answered with a TLS alert.
  HPE_INVALID_CONSTANT: "it does not answer in HTTP; if it speaks TLS, use https://",
};

/** Matches OpenSSL's messages for a peer that does not speak a supported TLS version. Node's error codes for these vary. */
const NOT_TLS = /wrong version number|packet length too long|unsupported protocol|protocol version|http request/;

/** Returns a readable reason for a failed connection. */
export function explainFailure(error: unknown): string {
  const code = codeOf(error) ?? "";
  if (code === "ERR_TLS_CERT_ALTNAME_INVALID") {
    return `its certificate is not valid for the host name that was used: ${reasonOf(error)}`;
  }
  const text = messageOf(error);
  return FAILURES[code] ?? (NOT_TLS.test(text) ? NO_TLS : text);
}

/** Why a caller's certificate is refused: it is missing (`none`) or invalid (`wrong`). */
export interface Refusal {
  readonly kind: "none" | "wrong";
  readonly text: string;
}

/** Returns the reason to refuse the caller's certificate, or undefined if it is valid. The server must use `listenerSettings`. */
export function refusalOf(socket: TLSSocket): Refusal | undefined {
  if (socket.authorized) return undefined;
  if (socket.getPeerX509Certificate() === undefined) return { kind: "none", text: NO_CERTIFICATE };
  // Node types `authorizationError` as an Error, but it is a code string.
  const code = String(socket.authorizationError);
  return { kind: "wrong", text: FAILURES[code] ?? `its certificate is refused: ${code}` };
}

const CLIENT_FAILURES: Readonly<Record<string, string>> = {
  CERT_HAS_EXPIRED: "it has expired, or its CA has",
  CERT_NOT_YET_VALID: "it is not valid yet",
  INVALID_PURPOSE: "it lacks the key usage clientAuth",
};

/**
 * Checks a Redis client's certificate on a port that requires one.
 * Returns the error text for the client, or undefined if it is accepted.
 */
export function findClientFault(socket: TLSSocket): string | undefined {
  if (socket.getPeerX509Certificate() === undefined) {
    return "this port requires a client certificate: pass one, as with redis-cli --cert and --key";
  }
  if (socket.authorized) return undefined;
  const code = String(socket.authorizationError);
  const reason = FAILURES[code] === OTHER_CA ? "its CA is not trusted here" : (CLIENT_FAILURES[code] ?? code);
  return `the client certificate is refused: ${reason}`;
}

function reasonOf(error: unknown): string {
  const has = typeof error === "object" && error !== null && "reason" in error;
  return has ? String(error.reason) : messageOf(error);
}
