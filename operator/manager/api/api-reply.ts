/** The reply to an API call: an HTTP status and a body. Errors ("faults") are returned as replies, never thrown. */

import type { ErrorReply } from "../../../node/base/auth/error-reply.ts";

export interface ApiReply {
  readonly status: number;
  readonly body: object;
}

/** Every error code of the API and its HTTP status (docs/formats/metadata.md). */
const FAULT_STATUS = {
  BadRequest: 400,
  ProofMissing: 401,
  ProofWrong: 401,
  ChallengeStale: 401,
  CertificateRefused: 403,
  ClearTextRefused: 403,
  ReadOnly: 403,
  NotFound: 404,
  MethodNotAllowed: 405,
  WrongCluster: 409,
  NameInUse: 409,
  EpochAhead: 409,
  GenerationTooOld: 409,
  OtherOwner: 409,
  Immutable: 409,
  EpochChanged: 409,
  NodeRetired: 409,
  NodeAlive: 409,
  NotDraining: 409,
  HoldsReplicas: 409,
  MoveRefused: 409,
  RestoreRefused: 409,
  UserRefused: 409,
  BodyTooLarge: 413,
  MemberPending: 409,
  MemberRefused: 409,
  NotSupported: 422,
  ProtocolVersion: 426,
  TooManyChanges: 429,
  Busy: 503,
  NoLeader: 503,
  ManagerSettling: 503,
  StoreUnavailable: 503,
  NodeSilent: 504,
  Internal: 500,
} as const;

export type FaultCode = keyof typeof FAULT_STATUS;

export function fault(code: FaultCode, message: string, path?: string): ApiReply {
  const body: ErrorReply = { error: { code, message, ...(path === undefined ? {} : { path }) } };
  return { status: FAULT_STATUS[code], body };
}

/** The refusal of a call that needs the state of all nodes, while a newly elected manager does not know it yet. */
export function refuseWhileSettling(session: { readonly settlingReason: string | undefined }): ApiReply | undefined {
  const { settlingReason } = session;
  return settlingReason === undefined ? undefined : fault("ManagerSettling", settlingReason);
}

export function answer(body: object): ApiReply {
  return { status: 200, body };
}

/** Like `fault`, but takes a whole error object, which may have more fields. */
export function faultOf(error: ErrorReply["error"] & { readonly code: FaultCode }): ApiReply {
  return { status: FAULT_STATUS[error.code], body: { error } satisfies ErrorReply };
}
