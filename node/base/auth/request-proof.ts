/**
 * Mutual authentication of calls to the manager with the cluster secret (docs/formats/metadata.md, "Proof of the secret").
 * A request's proof is an HMAC over its identity, method, path and body. A reply's proof also covers the request's nonce.
 * So neither can be forged, changed or replayed.
 * Refuses: a missing or malformed header, a wrong proof, a challenge that is too old, a reused nonce.
 */

import { assert } from "../assert.ts";
import { type SecretSource, secretsOf } from "./cluster-secret.ts";
import { hmacSha256, isSameSecret, randomHex } from "./mac.ts";

/**
 * The version of the protocol between managers and their callers.
 * If the two sides differ in it, the first call fails with an error.
 */
export const MANAGER_PROTOCOL_VERSION = 1;

export const PROOF_HEADERS = {
  protocol: "pika-protocol",
  cluster: "pika-cluster",
  caller: "pika-caller",
  nonce: "pika-nonce",
  challenge: "pika-challenge",
  proof: "pika-proof",
} as const;

/** Stands for a cluster id or a challenge that the caller does not know yet. */
export const UNKNOWN = "-";

export interface CallIdentity {
  /** The cluster id, or UNKNOWN. */
  readonly cluster: string;
  readonly caller: string;
  readonly challenge: string;
  readonly nonce: string;
}

export interface CallContent {
  readonly method: string;
  /** Path with query. */
  readonly path: string;
  /** SHA-256 of the body (of no bytes where there is none), hex. */
  readonly bodyHash: string;
}

export interface ReplyContent {
  readonly nonce: string;
  readonly status: number;
  readonly challenge: string;
  readonly bodyHash: string;
}

type Headers = Readonly<Record<string, string | readonly string[] | undefined>>;

function requestText(identity: CallIdentity, content: CallContent): string {
  return [
    "pika-request",
    MANAGER_PROTOCOL_VERSION,
    identity.cluster,
    identity.caller,
    identity.challenge,
    identity.nonce,
    content.method,
    content.path,
    content.bodyHash,
  ].join("\n");
}

/** Returns the HTTP headers that authenticate a request to a manager. They include an HMAC of the request, keyed with `secret`. */
function proveRequest(secret: string, identity: CallIdentity, content: CallContent): Record<string, string> {
  return {
    [PROOF_HEADERS.protocol]: String(MANAGER_PROTOCOL_VERSION),
    [PROOF_HEADERS.cluster]: identity.cluster,
    [PROOF_HEADERS.caller]: identity.caller,
    [PROOF_HEADERS.nonce]: identity.nonce,
    [PROOF_HEADERS.challenge]: identity.challenge,
    [PROOF_HEADERS.proof]: hmacSha256(secret, requestText(identity, content)),
  };
}

export type RequestFault = "ProofMissing" | "ProtocolVersion" | "ProofWrong" | "ChallengeStale";

export type CheckedRequest =
  /**
   * `secret` is the cluster secret that signed the request, of which there are two during a rotation.
   * The reply must be signed with the same one.
   */
  | { readonly ok: true; readonly identity: CallIdentity; readonly secret: string }
  /** `secret` is set if the proof was correct but the challenge was refused. */
  | { readonly ok: false; readonly fault: RequestFault; readonly nonce: string; readonly secret: string | undefined };

const NONCE = /^[0-9a-f]{32}$/;
const CALLER = /^[0-9A-Za-z._-]{1,64}$/;
const CLUSTER = /^([0-9a-f]{32}|-)$/;

/** Checks a request's headers against the secrets that are accepted, then its challenge and nonce. */
export function checkRequest(
  secrets: readonly string[],
  request: { readonly headers: Headers; readonly content: CallContent; readonly book: ChallengeBook },
): CheckedRequest {
  const read = (name: string): string => {
    const value = request.headers[name];
    return typeof value === "string" ? value : "";
  };
  const identity: CallIdentity = {
    cluster: read(PROOF_HEADERS.cluster),
    caller: read(PROOF_HEADERS.caller),
    challenge: read(PROOF_HEADERS.challenge),
    nonce: read(PROOF_HEADERS.nonce),
  };
  const refuse = (fault: RequestFault, secret?: string): CheckedRequest => ({
    ok: false,
    fault,
    nonce: identity.nonce,
    secret,
  });
  const proof = read(PROOF_HEADERS.proof);
  if (proof === "") return refuse("ProofMissing");
  if (read(PROOF_HEADERS.protocol) !== String(MANAGER_PROTOCOL_VERSION)) return refuse("ProtocolVersion");
  if (!NONCE.test(identity.nonce) || !CALLER.test(identity.caller) || !CLUSTER.test(identity.cluster)) {
    return refuse("ProofMissing");
  }
  const text = requestText(identity, request.content);
  const secret = secrets.find((candidate) => isSameSecret(hmacSha256(candidate, text), proof));
  if (secret === undefined) return refuse("ProofWrong");
  if (!request.book.use(identity.challenge, identity.nonce)) return refuse("ChallengeStale", secret);
  return { ok: true, identity, secret };
}

function replyText(reply: ReplyContent): string {
  return ["pika-reply", MANAGER_PROTOCOL_VERSION, reply.nonce, reply.status, reply.challenge, reply.bodyHash].join(
    "\n",
  );
}

/** Returns the HTTP headers that authenticate a manager's reply: the current challenge, and an HMAC of the reply. */
export function proveReply(secret: string, reply: ReplyContent): Record<string, string> {
  return {
    [PROOF_HEADERS.challenge]: reply.challenge,
    [PROOF_HEADERS.proof]: hmacSha256(secret, replyText(reply)),
  };
}

/** A challenge is replaced when it reaches this age. */
const CHALLENGE_LIFETIME_MS = 60_000;
/** A challenge is replaced after this many requests. That limits the used nonces of the two valid challenges to a few MiB. */
const CHALLENGE_NONCES = 50_000;

/**
 * Issues the random challenges that callers include in signed requests to a manager. The current and the previous challenge are
 * valid. The nonces used with each are remembered, so that a request cannot be replayed.
 */
export class ChallengeBook {
  readonly #nowMs: () => number;
  #current: { text: string; madeMs: number; nonces: Set<string> };
  #previous: { text: string; nonces: Set<string> } | undefined;

  /** @param nowMs a clock that never goes back. */
  constructor(nowMs: () => number) {
    this.#nowMs = nowMs;
    this.#current = { text: randomHex(16), madeMs: nowMs(), nonces: new Set() };
  }

  /** The challenge to give to callers now. */
  get current(): string {
    const age = this.#nowMs() - this.#current.madeMs;
    if (age >= CHALLENGE_LIFETIME_MS || this.#current.nonces.size >= CHALLENGE_NONCES) this.#renew();
    return this.#current.text;
  }

  /** Records the nonce as used. Returns false if the challenge is unknown or expired, or if the nonce was already used with it. */
  use(challenge: string, nonce: string): boolean {
    assert(nonce !== "", "a nonce is not empty");
    const entry = challenge === this.current ? this.#current : this.#previous;
    if (entry === undefined || entry.text !== challenge) return false;
    if (entry.nonces.has(nonce) || entry.nonces.size >= 2 * CHALLENGE_NONCES) return false;
    entry.nonces.add(nonce);
    return true;
  }

  #renew(): void {
    const age = this.#nowMs() - this.#current.madeMs;
    // Keep the replaced challenge valid, unless it is already two lifetimes old.
    // That happens on an idle manager, because only a request triggers the replacement.
    this.#previous = age < 2 * CHALLENGE_LIFETIME_MS ? this.#current : undefined;
    this.#current = { text: randomHex(16), madeMs: this.#nowMs(), nonces: new Set() };
  }
}

/** The proof headers of a request, and the values needed to verify its reply. */
export interface ProvenRequest {
  /** The secret that signed the request. The reply is verified with it, even if the secret has been rotated since. */
  readonly secret: string;
  readonly headers: Record<string, string>;
  readonly nonce: string;
  readonly challenge: string;
}

/** A reply whose proof has not been verified yet. */
export interface ReceivedReply {
  /** The request, as `prove` returned it. */
  readonly asked: ProvenRequest;
  readonly status: number;
  readonly headers: Headers;
  readonly bodyHash: string;
}

export interface CallerOptions {
  /** If there are several secrets, the first is used. */
  readonly secret: string | SecretSource;
  /** Who calls, for the manager's log: a node's id, "cli", "operator". */
  readonly caller: string;
}

/**
 * The caller's side: signs requests, verifies replies, and stores each manager's challenge. `check` has three results:
 * - `proven`: the reply is authentic.
 * - `stale`: the reply is authentic, but the request's challenge was old. Retry the request once.
 * - `unproven`: discard the reply.
 */
export class CallerProof {
  readonly #options: CallerOptions;
  readonly #challenges = new Map<string, string>();

  constructor(options: CallerOptions) {
    this.#options = options;
  }

  /**
   * Signs a request to the manager at `baseUrl`.
   * Returns the headers to send, and the values that `check` needs to verify the reply.
   */
  prove(baseUrl: string, cluster: string | undefined, content: CallContent): ProvenRequest {
    const identity: CallIdentity = {
      cluster: cluster ?? UNKNOWN,
      caller: this.#options.caller,
      challenge: this.#challenges.get(baseUrl) ?? UNKNOWN,
      nonce: randomHex(16),
    };
    const [secret = ""] = secretsOf(this.#options.secret);
    const headers = proveRequest(secret, identity, content);
    return { secret, headers, nonce: identity.nonce, challenge: identity.challenge };
  }

  /** Verifies that the reply's sender knows the secret. If so, stores the reply's challenge for the next request. */
  check(baseUrl: string, reply: ReceivedReply): "proven" | "stale" | "unproven" {
    const proof = reply.headers[PROOF_HEADERS.proof];
    const challenge = reply.headers[PROOF_HEADERS.challenge];
    if (typeof proof !== "string" || typeof challenge !== "string") return "unproven";
    const { status, bodyHash, asked } = reply;
    const text = replyText({ nonce: asked.nonce, status, challenge, bodyHash });
    if (!isSameSecret(hmacSha256(asked.secret, text), proof)) return "unproven";
    this.#challenges.set(baseUrl, challenge);
    // A 401 with a different challenge means that the request's challenge had expired.
    // Compare with `asked.challenge` and not with `#challenges`, which a concurrent request may already have updated.
    return status === 401 && asked.challenge !== challenge ? "stale" : "proven";
  }
}
