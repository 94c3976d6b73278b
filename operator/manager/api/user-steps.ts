/**
 * Lists a table's users, and handles the ACL SETUSER and DELUSER commands that nodes relay (node/meta/api/users-api.ts).
 * Each call is safe to retry.
 */

import { present } from "../../../node/base/assert.ts";
import { delay } from "../../../node/base/clock.ts";
import type { ChangeUsersReply, ChangeUsersRequest, UsersReply } from "../../../node/meta/api/users-api.ts";
import { measureUsers } from "../../../node/meta/tables/table-users.ts";
import { describeFinding } from "../../diagnosis/finding.ts";
import { findTable, memberIds } from "../core/cluster-state.ts";
import { type RelayResult, relayChange } from "../tables/core/table-users.ts";
import type { Question } from "./answers.ts";
import { type ApiReply, answer, fault } from "./api-reply.ts";

type WaitingCall = Question & { readonly signal: AbortSignal };

/** The longest time that a reply waits for the other nodes to apply the change. */
const NODE_WAIT_MS = 1000;
const POLL_MS = 5;

export function answerUsers({ state }: Question, table: string): ApiReply {
  const record = findTable(state, table);
  if (record === undefined) return fault("NotFound", `there is no table ${table}`);
  const users = (record.table.users ?? []).map(({ name, rules, isDeclared = false }) => ({ name, rules, isDeclared }));
  return answer({ users } satisfies UsersReply);
}

export async function answerChangeUsers(call: WaitingCall, request: ChangeUsersRequest): Promise<ApiReply> {
  const { session, state, nowMs } = call;
  // After an ordinary election, the doubt ends with the nodes' next heartbeats.
  await waitWhile(call, () => session.doubt.isOpen(state));
  // Refuse the change while restored metadata is still behind the nodes' topology.
  // The nodes may have a newer list of users, and a change made now would override that list.
  if (session.found.isUnknown(request.knownEpoch) || session.found.isAwaited(state))
    return fault("ManagerSettling", "the metadata was restored from a backup, and nodes are reporting newer changes");
  const doubt = session.doubt.explain(state);
  if (doubt !== undefined) return fault("ManagerSettling", describeFinding(doubt));
  if (!session.userPace.allows(request.table, nowMs))
    return fault("TooManyChanges", "the users of this table are changed too often: try again in a moment");
  let outcome: RelayResult | undefined;
  let isChanged = false;
  await session.change((current) => {
    outcome = relayChange(current, request);
    isChanged = outcome.ok && outcome.state !== current;
    return outcome.ok ? outcome.state : current;
  });
  const result = present<RelayResult>(outcome, "the outcome of a change");
  if (!result.ok) return fault(result.code, result.message);
  const { table, usersEpoch = 0, credentialsEpoch = 0 } = result.record;
  if (isChanged) session.userPace.noteChange(table.id, measureUsers(table.users ?? []), nowMs);
  const reply: ChangeUsersReply = { epoch: Math.max(usersEpoch, credentialsEpoch), deletedCount: result.deletedCount };
  await waitForNodes(call, reply.epoch);
  return answer(reply);
}

/**
 * Waits until all live nodes know `epoch`, so that the client's next connection sees the change on any node.
 * Nodes send a heartbeat as soon as users change.
 */
async function waitForNodes(call: WaitingCall, epoch: number): Promise<void> {
  const { session, state } = call;
  const { heartbeats, observed } = session;
  const isAwaited = () =>
    session.unheard.length > 0 ||
    memberIds(state).some((node) => observed.isAlive(node) && (heartbeats.of(node)?.knownEpoch ?? 0) < epoch);
  await waitWhile(call, isAwaited);
}

/** Waits for the nodes' reports while `isAwaited` holds, for at most NODE_WAIT_MS. */
async function waitWhile({ session: { clock }, signal }: WaitingCall, isAwaited: () => boolean): Promise<void> {
  const untilMs = clock.monotonicMs() + NODE_WAIT_MS;
  while (isAwaited() && clock.monotonicMs() < untilMs && !signal.aborted) await delay(clock, POLL_MS);
}
