/**
 * The typed client of the managers' API that the CLI and the operator use. It tries the managers in turn. A request that
 * was sent and not answered may go to the next one, because all calls are idempotent: desired state is put whole.
 */

import { z } from "zod";
import { ProvenCaller, readReply } from "../../../node/base/auth/proven-caller.ts";
import { isReadOnlyToken } from "../../../node/base/auth/read-only-token.ts";
import type { CallerOptions } from "../../../node/base/auth/request-proof.ts";
import type { Clock } from "../../../node/base/clock.ts";
import { codeOf, messageOf, OperatingError } from "../../../node/base/errors.ts";
import type { HttpReply } from "../../../node/base/network/http-client.ts";
import { fixedTls, type TlsMaterial, type TlsSource } from "../../../node/base/tls/credentials.ts";
import {
  type BackupReport,
  type BackupReportReply,
  type BackupRequest,
  backupReportReplySchema,
  type DeleteBackupReply,
  deleteBackupReplySchema,
  type HeldBackup,
  type NamedBackup,
  type NamedBackupsReply,
  namedBackupSchema,
  namedBackupsReplySchema,
} from "../../../node/meta/api/backup-api.ts";
import {
  type DrainPreview,
  drainPreviewSchema,
  type EventsReply,
  eventsReplySchema,
  type HandOverPreview,
  handOverPreviewSchema,
  type KeysReply,
  keysReplySchema,
  type LiveReply,
  type LogEndsReply,
  liveReplySchema,
  logEndsReplySchema,
  type SlotsReply,
  type SlowCommandsReply,
  slotsReplySchema,
  slowCommandsReplySchema,
} from "../../../node/meta/api/insight-api.ts";
import {
  type FailoverReply,
  type FailoverRequest,
  failoverReplySchema,
  type HandOverReply,
  type HandOverRequest,
  handOverReplySchema,
} from "../../../node/meta/api/leadership-api.ts";
import {
  type ClusterReply,
  clusterReplySchema,
  type DeleteTableRequest,
  type NodeReply,
  nodeReplySchema,
  type PutClusterRequest,
  type PutTableRequest,
  type RequestedSpec,
  type RestartSafetyReply,
  restartSafetyReplySchema,
  type StatusReply,
  statusReplySchema,
  type TableReply,
  tableReplySchema,
} from "../../../node/meta/api/manager-api.ts";
import {
  type ReplaceMemberReply,
  type ReplaceMemberRequest,
  replaceMemberReplySchema,
} from "../../../node/meta/api/members-api.ts";
import {
  type CancelReply,
  cancelReplySchema,
  type MoveSlotRequest,
  type MovesReply,
  movesReplySchema,
} from "../../../node/meta/api/moves-api.ts";
import {
  type AcceptLossRequest,
  type DrainRequest,
  type NodeStepReply,
  nodeStepReplySchema,
  type RetireRequest,
} from "../../../node/meta/api/node-steps-api.ts";
import {
  type ProposalQuery,
  type ProposalReply,
  proposalReplySchema,
  type RangesReply,
  rangesReplySchema,
} from "../../../node/meta/api/ranges-api.ts";
import {
  type RestartBatchReply,
  type RestartBatchRequest,
  restartBatchReplySchema,
} from "../../../node/meta/api/restarts-api.ts";
import {
  type MomentCheck,
  momentCheckSchema,
  type PromotionMoment,
  type StandbyReply,
  type StandbyReport,
  standbyReplySchema,
} from "../../../node/meta/api/standby-api.ts";
import { type UsersReply, usersReplySchema } from "../../../node/meta/api/users-api.ts";
import { type VerifyState, type VerifyStep, verifyStateSchema } from "../../../node/meta/api/verify-api.ts";
import { releaseOfLevel } from "../../../node/meta/protocol-version.ts";
import { ORDERED_KEYS_LEVEL } from "../../../node/meta/tables/split-keys.ts";
import { STANDBY_LEVEL } from "../../../node/meta/tables/standby.ts";
import { decodeTopology } from "../../../node/meta/topology/codec.ts";
import type { Topology } from "../../../node/meta/topology/topology.ts";
import { describeLevelRefusal, EXPIRIES_FIELD, type FieldLevel } from "../core/field-levels.ts";
import { RereadSecret } from "./reread-secret.ts";

export interface ManagerClientOptions extends CallerOptions {
  /** Base URLs; the first that answers is used until it fails. */
  readonly managers: readonly string[];
  readonly timeoutMs?: number;
  /** PEM texts, for managers with TLS: their authority, and what they are shown. Absent: plain HTTP. */
  readonly tls?: TlsMaterial;
  /** Reads the cluster's secret again. It is called when a manager does not know the present one, as after a rotation. */
  readonly rereadSecret?: () => Promise<string>;
  /** Why `secret` is the read-only token and not the cluster secret, such as a missing right. Refusals end with it. */
  readonly readOnlyCause?: string;
}

interface ApiCall {
  readonly method: string;
  readonly path: string;
  readonly body?: object;
  readonly signal?: AbortSignal | undefined;
}

/** A manager that hangs must not keep a person waiting: another one is asked after this. A failover is answered within three. */
const DEFAULT_TIMEOUT_MS = 4_000;
const changedSchema = z.object({ clusterId: z.string(), epoch: z.number() });
const nodePath = (node: string) => `/v1/nodes/${encodeURIComponent(node)}`;
const tablePath = (name: string) => `/v1/tables/${encodeURIComponent(name)}`;

/** The spec in a form that older managers refuse, and the field that they would drop. Undefined if it needs no such form. */
function guardSpec(spec: RequestedSpec): (FieldLevel & { readonly spec: RequestedSpec }) | undefined {
  const { splitKeys, distribution, ...rest } = spec;
  if (spec.replicaOf) return { field: "replicaOf", level: STANDBY_LEVEL, spec: { ...rest, slots: 0 } };
  if (splitKeys === undefined && distribution !== "Range") return undefined;
  return { field: "distribution", level: ORDERED_KEYS_LEVEL, spec: { ...spec, slots: 0 } };
}

/** The API for administration. Every method throws OperatingError with the manager's code, message and path. */
export class ManagerClient {
  readonly #options: ManagerClientOptions;
  readonly #caller: ProvenCaller;
  readonly #secret: RereadSecret;
  #preferred = 0;

  /**
   * @param tls certificates that may be renewed, in place of `options.tls`.
   * @throws OperatingError `BadCertificate` where the texts for TLS are not right.
   */
  constructor(options: ManagerClientOptions, clock: Clock, tls?: TlsSource) {
    this.#options = { ...options, managers: options.managers.map((url) => url.replace(/\/+$/, "")) };
    this.#secret = new RereadSecret(options.secret, options.rereadSecret, clock);
    this.#caller = new ProvenCaller(
      { ...options, secret: this.#secret },
      clock,
      tls ?? (options.tls && fixedTls(options.tls)),
    );
  }

  /** Whether it has only the read-only token. */
  get isReadOnly(): boolean {
    return isReadOnlyToken(this.#secret.secrets[0] ?? "");
  }

  status(): Promise<StatusReply> {
    return this.#ask({ method: "GET", path: "/v1/status" }, statusReplySchema);
  }

  cluster(): Promise<ClusterReply> {
    return this.#ask({ method: "GET", path: "/v1/cluster" }, clusterReplySchema);
  }

  putCluster(request: PutClusterRequest): Promise<{ clusterId: string; epoch: number }> {
    return this.#ask({ method: "PUT", path: "/v1/cluster", body: request }, changedSchema);
  }

  async nodes(): Promise<readonly NodeReply[]> {
    return (await this.#ask({ method: "GET", path: "/v1/nodes" }, z.object({ nodes: z.array(nodeReplySchema) }))).nodes;
  }

  /** With what it holds. @param node id or name. */
  node(node: string): Promise<NodeReply> {
    return this.#ask({ method: "GET", path: nodePath(node) }, nodeReplySchema);
  }

  /** @param node id or name. */
  drain(node: string, body: DrainRequest): Promise<NodeStepReply> {
    return this.#ask({ method: "POST", path: `${nodePath(node)}/drain`, body }, nodeStepReplySchema);
  }

  /** @param node its id: once it is retired its name is free. */
  retire(node: string, body: RetireRequest): Promise<NodeStepReply> {
    return this.#ask({ method: "POST", path: `${nodePath(node)}/retire`, body }, nodeStepReplySchema);
  }

  /** @param node id or name. */
  restartSafety(node: string): Promise<RestartSafetyReply> {
    return this.#ask({ method: "GET", path: `${nodePath(node)}/restart-safety` }, restartSafetyReplySchema);
  }

  /** @param node id or name. */
  handOver(node: string, body: HandOverRequest): Promise<HandOverReply> {
    return this.#ask({ method: "POST", path: `${nodePath(node)}/hand-over`, body }, handOverReplySchema);
  }

  /** Reserves the nodes that may restart together with `node`. Managers before 0.4.0 answer `NotFound`. */
  restartBatch(node: string, body: RestartBatchRequest): Promise<RestartBatchReply> {
    return this.#ask({ method: "POST", path: `${nodePath(node)}/restart-batch`, body }, restartBatchReplySchema);
  }

  /** Gives all that a node leads, or one slot, to followers. */
  failOver(
    target: { readonly node: string } | { readonly table: string; readonly slot: number },
    body: FailoverRequest,
  ): Promise<FailoverReply> {
    const path = "node" in target ? nodePath(target.node) : `${tablePath(target.table)}/slots/${target.slot}`;
    return this.#ask({ method: "POST", path: `${path}/failover`, body }, failoverReplySchema);
  }

  async topology(): Promise<Topology> {
    const whole = await this.#ask({ method: "GET", path: "/v1/topology?from=0" }, z.object({ topology: z.unknown() }));
    const decoded = decodeTopology(whole.topology);
    if (decoded.ok) return decoded.value;
    throw new OperatingError("BadReply", "the manager's topology cannot be read by this version of the program");
  }

  /** Changes nothing. */
  moves(): Promise<MovesReply> {
    return this.#ask({ method: "GET", path: "/v1/moves" }, movesReplySchema);
  }

  /** Has all of `moves` done, also after a cancellation or a failure. */
  rebalance(): Promise<MovesReply> {
    return this.#ask({ method: "POST", path: "/v1/moves/rebalance", body: {} }, movesReplySchema);
  }

  /** Takes moves back, and begins none until `rebalance`, a drain, or another placement is declared. */
  cancelMoves(): Promise<CancelReply> {
    return this.#ask({ method: "POST", path: "/v1/moves/cancel", body: {} }, cancelReplySchema);
  }

  /** Begins a move. A table whose slots lead together moves as a whole. */
  moveSlot(table: string, slot: number, body: MoveSlotRequest): Promise<{ clusterId: string; epoch: number }> {
    return this.#ask({ method: "POST", path: `${tablePath(table)}/slots/${slot}/move`, body }, changedSchema);
  }

  /** Runs a step of `pika verify` on a node. @param node id or name. */
  verifyStep(node: string, body: VerifyStep): Promise<VerifyState> {
    return this.#ask({ method: "POST", path: `${nodePath(node)}/verify`, body }, verifyStateSchema);
  }

  async tables(): Promise<readonly TableReply[]> {
    return (await this.#ask({ method: "GET", path: "/v1/tables" }, z.object({ tables: z.array(tableReplySchema) })))
      .tables;
  }

  table(name: string): Promise<TableReply> {
    return this.#ask({ method: "GET", path: tablePath(name) }, tableReplySchema);
  }

  /**
   * Managers before 0.3.0 would drop `splitKeys` and create a hash table. Managers before 0.4.0 would drop `replicaOf` and create a
   * writable table. Both refuse 0 slots, so such tables are sent with that.
   */
  async putTable(name: string, request: PutTableRequest): Promise<{ clusterId: string; epoch: number }> {
    await this.#guardExpiries(request.spec);
    const guarded = guardSpec(request.spec);
    const body = guarded ? { ...request, spec: guarded.spec } : request;
    try {
      return await this.#ask({ method: "PUT", path: tablePath(name), body }, changedSchema);
    } catch (error) {
      if (!(guarded && error instanceof OperatingError && error.data.path === "spec.slots")) throw error;
      const { message, ...data } = describeLevelRefusal(guarded);
      throw new OperatingError("NotSupported", message, { data, cause: error });
    }
  }

  /** Managers of 0.4.0 would drop the field, and promote the table with other expiries. */
  async #guardExpiries({ replicaOf }: RequestedSpec): Promise<void> {
    if (replicaOf?.promote?.expiries === undefined || (await this.status()).featureLevel >= EXPIRIES_FIELD.level)
      return;
    const { message, ...data } = describeLevelRefusal(EXPIRIES_FIELD);
    throw new OperatingError("NotSupported", message, { data });
  }

  deleteTable(name: string, request: DeleteTableRequest): Promise<{ clusterId: string; epoch: number }> {
    return this.#ask({ method: "DELETE", path: tablePath(name), body: request }, changedSchema);
  }

  acceptLoss(name: string, body: AcceptLossRequest): Promise<{ clusterId: string; epoch: number }> {
    const path = `/v1/tables/${encodeURIComponent(name)}/accept-loss`;
    return this.#ask({ method: "POST", path, body }, changedSchema);
  }

  /** For a member of the metadata store whose volume is empty. */
  replaceMember(name: string, request: ReplaceMemberRequest): Promise<ReplaceMemberReply> {
    const path = `/v1/etcd/members/${encodeURIComponent(name)}/replace`;
    return this.#ask({ method: "POST", path, body: request }, replaceMemberReplySchema);
  }

  /** The archiver's report, once a second. */
  reportBackup(body: BackupReport, signal?: AbortSignal): Promise<BackupReportReply> {
    return this.#ask({ method: "POST", path: "/v1/backup/report", body, signal }, backupReportReplySchema);
  }

  /** A replicator's report. `NotFound` means that there is no such table, or that it is not a standby. */
  reportStandby(table: string, body: StandbyReport, signal?: AbortSignal): Promise<StandbyReply> {
    return this.#ask({ method: "POST", path: `${tablePath(table)}/standby`, body, signal }, standbyReplySchema);
  }

  /** Repeat it until it is answered. `NotFound` also means that the managers are older than 0.5.0. */
  checkPromotion(table: string, body: PromotionMoment): Promise<MomentCheck> {
    return this.#ask({ method: "POST", path: `${tablePath(table)}/standby/check`, body }, momentCheckSchema);
  }

  /** Requests a named backup that is not held. The same `id` again returns its present state. */
  createBackup(body: BackupRequest): Promise<NamedBackup> {
    return this.#ask({ method: "POST", path: "/v1/backups", body }, namedBackupSchema);
  }

  /** Removes the request for a named backup that is not held. The archive is not changed. */
  deleteBackup(name: string): Promise<DeleteBackupReply> {
    return this.#ask({ method: "DELETE", path: "/v1/backups", body: { name } }, deleteBackupReplySchema);
  }

  /** The named backups that are pending, held or recently finished. */
  backups(): Promise<NamedBackupsReply> {
    return this.#ask({ method: "GET", path: "/v1/backups" }, namedBackupsReplySchema);
  }

  /** Declares all held backups, and releases the others. */
  holdBackups(backups: readonly HeldBackup[]): Promise<NamedBackupsReply> {
    return this.#ask({ method: "PUT", path: "/v1/backups/held", body: { backups } }, namedBackupsReplySchema);
  }

  /** Traffic by node and by table, and which nodes are down. Ask every second or two. */
  live(): Promise<LiveReply> {
    return this.#watch("/v1/live", liveReplySchema, { what: "live figures" });
  }

  tableSlots(name: string): Promise<SlotsReply> {
    return this.#watch(`${tablePath(name)}/slots`, slotsReplySchema, { what: "a table's slots" });
  }

  /** The positions cover every write that was acknowledged before the call. */
  logEnds(name: string): Promise<LogEndsReply> {
    return this.#watch(`${tablePath(name)}/log-ends`, logEndsReplySchema, { what: "log positions", since: "0.6.0" });
  }

  /** The hottest and the largest keys. Each call draws new samples, at most one every two seconds. */
  tableKeys(name: string): Promise<KeysReply> {
    return this.#watch(`${tablePath(name)}/keys`, keysReplySchema, { what: "hot and large keys" });
  }

  /** Names and rules, also of the users that ACL SETUSER created. */
  tableUsers(name: string): Promise<UsersReply> {
    return this.#watch(`${tablePath(name)}/users`, usersReplySchema, { what: "the rules of users", since: "0.4.0" });
  }

  tableRanges(name: string): Promise<RangesReply> {
    return this.#watch(`${tablePath(name)}/ranges`, rangesReplySchema, { what: "ranges or propose split keys" });
  }

  /** Changes nothing. Each call has the nodes draw a sample, unless they have just done so. */
  proposeSplitKeys(name: string, { count, by }: ProposalQuery): Promise<ProposalReply> {
    const query = new URLSearchParams({ by, ...(count && { count: String(count) }) });
    return this.#watch(`${tablePath(name)}/split-keys?${query}`, proposalReplySchema, {
      what: "ranges or propose split keys",
    });
  }

  slowCommands(name: string): Promise<SlowCommandsReply> {
    return this.#watch(`${tablePath(name)}/slow-commands`, slowCommandsReplySchema, { what: "slow commands" });
  }

  events({ table, limit }: { readonly table?: string; readonly limit?: number } = {}): Promise<EventsReply> {
    const query = new URLSearchParams({ ...(table && { table }), ...(limit && { limit: String(limit) }) });
    return this.#watch(query.size === 0 ? "/v1/events" : `/v1/events?${query}`, eventsReplySchema, { what: "events" });
  }

  /** Changes nothing. @param node id or name. */
  previewHandOver(node: string): Promise<HandOverPreview> {
    return this.#watch(`${nodePath(node)}/hand-over/preview`, handOverPreviewSchema, { what: "previews" });
  }

  /** Changes nothing. @param node id or name. */
  previewDrain(node: string): Promise<DrainPreview> {
    return this.#watch(`${nodePath(node)}/drain/preview`, drainPreviewSchema, { what: "previews" });
  }

  /** What `cancelMoves` would answer. Changes nothing. */
  previewCancel(): Promise<CancelReply> {
    return this.#watch("/v1/moves/cancel/preview", cancelReplySchema, { what: "previews" });
  }

  close(): void {
    this.#caller.close();
  }

  /** A call that came with version `since`. @throws OperatingError `ManagerTooOld` where the manager does not know its path. */
  async #watch<T>(
    path: string,
    schema: z.ZodType<T>,
    { what, since = "0.3.0" }: { what: string; since?: string },
  ): Promise<T> {
    try {
      return await this.#ask({ method: "GET", path }, schema);
    } catch (error) {
      // An unknown path and an unknown table have the same code, so the manager's version decides.
      if (codeOf(error) !== "NotFound" || !(await this.#isOlderThan(since))) throw error;
      const text = `managers before version ${since} cannot show ${what}: upgrade the cluster (docs/operations/upgrade.md)`;
      throw new OperatingError("ManagerTooOld", text, { cause: error });
    }
  }

  async #isOlderThan(version: string): Promise<boolean> {
    const release = releaseOfLevel((await this.status()).maxFeatureLevel ?? 1);
    return release !== undefined && release.localeCompare(version, "en", { numeric: true }) < 0;
  }

  async #ask<T>(call: ApiCall, schema: z.ZodType<T>): Promise<T> {
    const [used] = this.#secret.secrets;
    try {
      return await this.#askInTurn(call, schema);
    } catch (error) {
      if (!(error instanceof OperatingError)) throw error;
      const { code, message, data } = error;
      const { readOnlyCause } = this.#options;
      if (readOnlyCause !== undefined && (code === "ReadOnly" || code === "ReadOnlyUnsupported"))
        throw new OperatingError(code, `${message}\n${readOnlyCause}`, { data, cause: error });
      if (code !== "ManagerUnproven") throw error;
      await this.#secret.reread();
      // A reply without proof does not show that a change was not made.
      if (this.#secret.secrets[0] === used || call.method !== "GET") throw error;
      return this.#askInTurn(call, schema);
    }
  }

  async #askInTurn<T>({ method, path, body, signal }: ApiCall, schema: z.ZodType<T>): Promise<T> {
    const { managers } = this.#options;
    let failure: unknown;
    let refusal: HttpReply | undefined;
    let tooOld: unknown;
    for (let i = 0; i < managers.length; i++) {
      const index = (this.#preferred + i) % managers.length;
      try {
        const reply = await this.#caller.call({
          baseUrl: managers[index] ?? "",
          method,
          path,
          body: body && JSON.stringify(body),
          timeoutMs: this.#options.timeoutMs ?? DEFAULT_TIMEOUT_MS,
          ...(signal && { signal }),
        });
        if (reply.status === 503) {
          refusal = reply;
          continue;
        }
        this.#preferred = index;
        return readReply(reply, schema);
      } catch (error) {
        // During an upgrade, another manager may already accept the read-only token.
        if (codeOf(error) === "ReadOnlyUnsupported") tooOld = error;
        else if (error instanceof OperatingError && error.code === "HttpFailed" && !signal?.aborted) failure = error;
        else throw error;
      }
    }
    // One manager's reason says more than the silence of the others.
    if (refusal !== undefined) return readReply(refusal, schema);
    if (tooOld !== undefined) throw tooOld;
    const why = failure === undefined ? "" : `: ${messageOf(failure)}`;
    const text = `no manager answered (${managers.join(", ")})${why}`;
    throw new OperatingError("ManagerUnavailable", text, { cause: failure });
  }
}
