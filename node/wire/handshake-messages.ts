/**
 * Encodes the handshake messages: Hello, Challenge, Proof, Welcome and Refused (docs/formats/peer-wire.md).
 * The handshake's logic is in peers/core/handshake.ts.
 *
 * Example: Refused with the code badProof and the text "no" = `06 02 6e 6f`.
 */

import { fixedBytes, ID128, type Layout, oneOf, record, TEXT, U16, U32, type ValueOf } from "./layout.ts";

export const HANDSHAKE_MAGIC = 0x504b504c;
export const NONCE_BYTES = 32;
export const PROOF_BYTES = 32;
/** The longest payload while a handshake is going on. */
export const MAX_HANDSHAKE_PAYLOAD_BYTES = 512;
/** The longest refusal text, in UTF-16 units. At three bytes per unit, it still fits MAX_HANDSHAKE_PAYLOAD_BYTES. */
const MAX_REFUSAL_UNITS = 160;

export const helloCodec = record({
  magic: U32,
  oldestVersion: U16,
  newestVersion: U16,
  cluster: ID128,
  /** The dialer's node id. */
  node: ID128,
  /** The node id that the dialer means to reach. */
  meant: ID128,
  nonce: fixedBytes(NONCE_BYTES),
  capabilities: U32,
});
export type Hello = ValueOf<typeof helloCodec>;

export const challengeCodec = record({
  version: U16,
  /** The acceptor's node id. */
  node: ID128,
  nonce: fixedBytes(NONCE_BYTES),
  capabilities: U32,
});

/** The payload of both Proof and Welcome: an HMAC with which the sender proves that it knows the cluster secret. */
export const proofCodec = record({ hmac: fixedBytes(PROOF_BYTES) });

const REFUSALS = [
  "version",
  "otherCluster",
  "otherNode",
  "self",
  "retired",
  "badProof",
  "stopping",
  "busy",
  "badCertificate",
] as const;
export type HandshakeRefusalCode = (typeof REFUSALS)[number];

const REFUSAL_TEXT: Layout<string> = { ...TEXT, write: (out, text) => out.text(text.slice(0, MAX_REFUSAL_UNITS)) };

export const handshakeRefusedCodec = record({ code: oneOf("refusal", REFUSALS, 1), text: REFUSAL_TEXT });
