/** Provides the peer handshake with HMACs keyed by the cluster secret, and with random nonces, using `node:crypto`. */

import { createHmac, randomBytes } from "node:crypto";
import { type SecretSource, secretsOf } from "../base/auth/cluster-secret.ts";
import { NONCE_BYTES } from "../wire/handshake-messages.ts";

type Hmac = (message: Buffer) => Buffer;

export interface PeerSecret {
  /** HMAC-SHA-256 with the secret that is in use now. A handshake reads this once, and keeps it throughout. */
  readonly hmac: Hmac;
  /** The HMACs for the other secrets that are currently accepted. */
  readonly others: readonly Hmac[];
  /** Returns 32 fresh random bytes. */
  nonce(): Buffer;
}

export function createPeerSecret(secret: string | SecretSource): PeerSecret {
  const hmacs = (): readonly Hmac[] =>
    secretsOf(secret).map((one) => (message) => createHmac("sha256", one).update(message).digest());
  return {
    get hmac() {
      return hmacs()[0] as Hmac;
    },
    get others() {
      return hmacs().slice(1);
    },
    nonce: () => randomBytes(NONCE_BYTES),
  };
}
