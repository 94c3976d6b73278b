/**
 * Error responses of the API server, which have a Status object or only a status code.
 * A request that gets no response fails with the OperatingError `ApiUnreachable` instead. The outcome of such a write is unknown.
 */

import { OperatingError } from "../../node/base/errors.ts";
import { isFields, parseJson } from "../../node/base/plain-data.ts";

export interface ApiErrorFields {
  /** The HTTP status, or the code of a Status in a watch's stream. */
  readonly status: number;
  /** The reason in the Status, such as `NotFound`, `AlreadyExists`, `Conflict` or `Expired`. Empty if there is none. */
  readonly reason: string;
  readonly retryAfterMs?: number;
  /** The paths of the fields that were refused, such as `metadata.uid`. */
  readonly fields?: readonly string[];
}

/** An answer other than 2xx. `code` is `ApiRefused`. */
export class ApiError extends OperatingError {
  override readonly name = "ApiError";
  readonly status: number;
  readonly reason: string;
  /** The retry delay that the server asked for, if any. */
  readonly retryAfterMs: number | undefined;
  readonly fields: readonly string[];

  constructor(message: string, fields: ApiErrorFields) {
    super("ApiRefused", message, { data: { status: fields.status, reason: fields.reason } });
    this.status = fields.status;
    this.reason = fields.reason;
    this.retryAfterMs = fields.retryAfterMs;
    this.fields = fields.fields ?? [];
  }
}

/** Returns the HTTP status of an ApiError, or undefined for any other error. */
export function statusOf(thrown: unknown): number | undefined {
  return thrown instanceof ApiError ? thrown.status : undefined;
}

/**
 * Whether a write failed because the object with the expected UID is gone.
 * The status is 409 if it was deleted, and 422 if it was recreated under the same name.
 */
export function isOtherUid(thrown: unknown): boolean {
  if (!(thrown instanceof ApiError)) return false;
  return thrown.status === 409 || (thrown.status === 422 && thrown.fields.includes("metadata.uid"));
}

interface StatusBody {
  readonly code?: number;
  readonly reason?: string;
  readonly message?: string;
  readonly details?: {
    readonly retryAfterSeconds?: number;
    readonly causes?: readonly { readonly field?: string }[];
  };
}

/** The maximum length of a response body that an error quotes, if the body is not a Status (such as a proxy's error page). */
const MAX_SHOWN_CHARS = 200;
/** The cap on a server's Retry-After. */
const MAX_RETRY_AFTER_MS = 60_000;

/**
 * Builds an ApiError from a non-2xx response or from a watch's ERROR event.
 * For an event, pass the status 0, and the code is read from the body.
 * @param options.what describes the request in the message, such as `apply statefulsets default/a-nodes`.
 */
export function readApiError(options: {
  readonly what: string;
  readonly status: number;
  readonly body: string;
  readonly retryAfter?: string | undefined;
}): ApiError {
  const parsed = parseJson(options.body);
  const body: StatusBody | undefined = isFields(parsed) ? parsed : undefined;
  const status = statusIn(options.status, body);
  const seconds = Number(options.retryAfter ?? body?.details?.retryAfterSeconds ?? Number.NaN);
  const text = body?.message ?? options.body.slice(0, MAX_SHOWN_CHARS).trim();
  const reason = body?.reason ? ` ${body.reason}` : "";
  return new ApiError(`${options.what}: ${status}${reason}: ${text}`, {
    status,
    reason: body?.reason ?? "",
    fields: (body?.details?.causes ?? []).flatMap(({ field }) => field ?? []),
    ...(seconds >= 0 ? { retryAfterMs: Math.min(seconds * 1000, MAX_RETRY_AFTER_MS) } : {}),
  });
}

/**
 * Matches the error with which server-side apply rejects unknown fields and duplicate names.
 * The HTTP status is 500, although the request is at fault.
 */
const BAD_PATCH = /^failed to create typed patch object/;

function statusIn(answered: number, body: StatusBody | undefined): number {
  const status = answered === 0 ? (body?.code ?? 500) : answered;
  return status === 500 && BAD_PATCH.test(body?.message ?? "") ? 422 : status;
}
