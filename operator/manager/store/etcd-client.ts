/**
 * How etcd is called (v3 API, package etcd3): one try with a deadline, whatever comes of it, at a member that answered
 * lately where there is one; and its errors as ours.
 */

import { Etcd3, EtcdLeaseInvalidError, GRPCDeadlineExceededError, GRPCUnavailableError, type IOptions } from "etcd3";
import type { Clock } from "../../../node/base/clock.ts";
import { messageOf, OperatingError } from "../../../node/base/errors.ts";
import { channelFactory } from "./etcd-channel.ts";
import type { EtcdCredentials } from "./etcd-credentials.ts";
import { createLogin } from "./etcd-login.ts";

/** Values of a whole metadata listing come in one message. */
const MAX_MESSAGE_BYTES = 64 * 1024 * 1024;
/** So long a member that did not answer is passed over. */
const AVOID_MS = 10_000;

type Policy = NonNullable<NonNullable<IOptions["faultHandling"]>["global"]>;

export interface EtcdTarget {
  readonly endpoints: readonly string[];
  readonly credentials: EtcdCredentials;
  /** A call that is not answered in so long has failed. */
  readonly timeoutMs: number;
  /** Whether the environment's proxy is asked for an endpoint, given as host:port. Absent: for none. */
  readonly usesProxy?: ((address: string) => boolean) | undefined;
}

export function connectEtcd(target: EtcdTarget, clock: Clock): Etcd3 {
  const { endpoints, credentials, timeoutMs, usesProxy = () => false } = target;
  const { tls, user } = credentials;
  const authenticate = async (): Promise<string> =>
    (await client.auth.authenticate({ name: user?.name ?? "", password: user?.password ?? "" })).token;
  const client: Etcd3 = new Etcd3({
    hosts: [...endpoints],
    grpcOptions: {
      // The package has one set of credentials and options for all endpoints, and logs in without options: so both are ours.
      channelFactoryOverride: channelFactory(tls, usesProxy),
      interceptors: user ? [createLogin(authenticate, isMemberAway)] : [],
      "grpc.max_receive_message_length": MAX_MESSAGE_BYTES,
      "grpc.initial_reconnect_backoff_ms": 100,
      "grpc.min_reconnect_backoff_ms": 100,
      "grpc.max_reconnect_backoff_ms": 1000,
    },
    faultHandling: { global: policyOf(async (run) => await run(NEVER_ABORTED)), host: preferPresent(endpoints, clock) },
    defaultCallOptions: (context) => (context.isStream ? {} : { deadline: clock.wallMs() + timeoutMs }),
  });
  return client;
}

const NEVER_ABORTED = { signal: new AbortController().signal };

function policyOf(execute: Policy["execute"]): Policy {
  const never = () => ({ dispose: () => {} });
  return { _altReturn: undefined as never, onSuccess: never, onFailure: never, execute };
}

/**
 * For each member a policy that runs a call once. etcd3 takes any member for a call, and another one where the policy
 * refuses, before anything is sent. So one that was away lately is asked only while all were, and it the longest ago.
 */
function preferPresent(endpoints: readonly string[], clock: Clock): (endpoint: string) => Policy {
  const awayAtMs = new Map<string, number>();
  const lastAwayMs = (endpoint: string): number => {
    const atMs = awayAtMs.get(endpoint) ?? Number.NEGATIVE_INFINITY;
    return clock.monotonicMs() - atMs < AVOID_MS ? atMs : Number.NEGATIVE_INFINITY;
  };
  return (endpoint) =>
    policyOf(async (run) => {
      if (endpoints.some((other) => lastAwayMs(other) < lastAwayMs(endpoint))) {
        throw new Error(`${endpoint} was unreachable a moment ago`);
      }
      try {
        return await run(NEVER_ABORTED);
      } catch (error) {
        if (isMemberAway(error)) awayAtMs.set(endpoint, clock.monotonicMs());
        throw error;
      }
    });
}

/** Whether an error of etcd3 is about the member that was asked, and not about what it was asked. */
export function isMemberAway(error: unknown): boolean {
  return error instanceof GRPCUnavailableError || error instanceof GRPCDeadlineExceededError;
}

/** The error of a call, as the metadata store's port has it: `LeaseLost` or `StoreUnavailable`. */
export function toStoreError(error: unknown, endpoints: readonly string[]): OperatingError {
  if (error instanceof EtcdLeaseInvalidError || /lease not found/i.test(messageOf(error))) {
    return new OperatingError("LeaseLost", "the lease has expired or was revoked", { cause: error });
  }
  if (isFullError(error)) {
    return new OperatingError("StoreUnavailable", "etcd is out of space and refuses writes", { cause: error });
  }
  const text = `etcd at ${endpoints.join(", ")} does not answer: ${reasonOf(error)}`;
  return new OperatingError(
    "StoreUnavailable",
    `${text}; check that it is running and that the managers can reach it`,
    {
      cause: error,
    },
  );
}

/**
 * Whether etcd does not know (any more) that the user was let in: it was restarted, or users were changed. etcd3 logs in
 * again by itself, but not for streams, such as the renewal of a lease.
 */
export function isLoginStale(error: unknown): boolean {
  return /invalid auth token|revision of auth store is old/i.test(messageOf(error));
}

/** Whether a quota is used up: the alarm NOSPACE. */
function isFullError(error: unknown): boolean {
  return /database space exceeded/i.test(messageOf(error));
}

/** What gRPC says, without the empty notes that it ends with. */
function reasonOf(error: unknown): string {
  return messageOf(error).replace(/[.,:;\s]*Resolution note:\s*$/, "");
}
