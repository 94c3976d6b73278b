/**
 * Configures the etcd client (v3 API, package etcd3), and converts its errors to OperatingErrors.
 * Each call is tried once, with a deadline. Members that recently failed to answer are avoided if possible.
 */

import { Etcd3, EtcdLeaseInvalidError, GRPCDeadlineExceededError, GRPCUnavailableError, type IOptions } from "etcd3";
import type { Clock } from "../../../node/base/clock.ts";
import { messageOf, OperatingError } from "../../../node/base/errors.ts";
import { channelFactory } from "./etcd-channel.ts";
import type { EtcdCredentials } from "./etcd-credentials.ts";
import { createLogin } from "./etcd-login.ts";

/** The size limit of a gRPC reply from etcd. It is high, because one reply can hold a whole listing of the metadata. */
const MAX_MESSAGE_BYTES = 64 * 1024 * 1024;
/** How long a member is avoided after it failed to answer. */
const AVOID_MS = 10_000;

type Policy = NonNullable<NonNullable<IOptions["faultHandling"]>["global"]>;

export interface EtcdTarget {
  readonly endpoints: readonly string[];
  readonly credentials: EtcdCredentials;
  /** The deadline of each call. */
  readonly timeoutMs: number;
  /** Whether connections to an endpoint (host:port) use the proxy from the environment. By default, none does. */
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
      // Replace the gRPC channels and the login of the etcd3 package with our own.
      // The package cannot vary credentials or options by endpoint, and its login ignores the gRPC options.
      channelFactoryOverride: channelFactory(tls, usesProxy),
      interceptors: user ? [createLogin(authenticate, isMemberUnreachable)] : [],
      "grpc.max_receive_message_length": MAX_MESSAGE_BYTES,
      "grpc.initial_reconnect_backoff_ms": 100,
      "grpc.min_reconnect_backoff_ms": 100,
      "grpc.max_reconnect_backoff_ms": 1000,
    },
    faultHandling: {
      global: policyOf(async (run) => await run(NEVER_ABORTED)),
      host: preferReachable(endpoints, clock),
    },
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
 * Makes the `etcd3` library avoid etcd members that recently failed to answer. Returns a call policy for each member.
 * The policy of such a member throws before it sends anything, which makes the library pick another member.
 * If all members failed recently, the one with the oldest failure is used. The policies never retry a call.
 */
function preferReachable(endpoints: readonly string[], clock: Clock): (endpoint: string) => Policy {
  const failedAtMs = new Map<string, number>();
  const lastFailureMs = (endpoint: string): number => {
    const atMs = failedAtMs.get(endpoint) ?? Number.NEGATIVE_INFINITY;
    return clock.monotonicMs() - atMs < AVOID_MS ? atMs : Number.NEGATIVE_INFINITY;
  };
  return (endpoint) =>
    policyOf(async (run) => {
      if (endpoints.some((other) => lastFailureMs(other) < lastFailureMs(endpoint))) {
        throw new Error(`${endpoint} was unreachable a moment ago`);
      }
      try {
        return await run(NEVER_ABORTED);
      } catch (error) {
        if (isMemberUnreachable(error)) failedAtMs.set(endpoint, clock.monotonicMs());
        throw error;
      }
    });
}

/** Whether an etcd3 error means that the member is unreachable or timed out, as opposed to refusing the request. */
export function isMemberUnreachable(error: unknown): boolean {
  return error instanceof GRPCUnavailableError || error instanceof GRPCDeadlineExceededError;
}

/** Converts an etcd3 error into one of MetadataStore's errors: `LeaseLost` or `StoreUnavailable`. */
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
 * Whether etcd has rejected the auth token, as it does after a restart or a change of its users.
 * The `etcd3` client library logs in again by itself, except for streams such as lease renewals.
 */
export function isLoginStale(error: unknown): boolean {
  return /invalid auth token|revision of auth store is old/i.test(messageOf(error));
}

/** Whether the error means that etcd's storage quota is used up (the NOSPACE alarm). */
function isFullError(error: unknown): boolean {
  return /database space exceeded/i.test(messageOf(error));
}

/** The gRPC error message, without its trailing empty "Resolution note:". */
function reasonOf(error: unknown): string {
  return messageOf(error).replace(/[.,:;\s]*Resolution note:\s*$/, "");
}
