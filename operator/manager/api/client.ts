/**
 * The typed client of the managers' API, used by the CLI and the operator. It tries the managers in order. An unanswered request
 * may be sent again to the next manager, because all calls are idempotent: desired state is always sent in full.
 */

import { z } from "zod";
import { ProvenCaller, readReply } from "../../../node/base/auth/proven-caller.ts";
import { isReadOnlyToken } from "../../../node/base/auth/read-only-token.ts";
import type { CallerOptions } from "../../../node/base/auth/request-proof.ts";
import type { Clock } from "../../../node/base/clock.ts";
import { messageOf, OperatingError } from "../../../node/base/errors.ts";
import type { HttpReply } from "../../../node/base/network/http-client.ts";
import { fixedTls, type TlsMaterial, type TlsSource } from "../../../node/base/tls/credentials.ts";
import {
  type ArchiveLossReply,
  archiveLossReplySchema,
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
  type PrepareRestartReply,
  type PrepareRestartRequest,
  prepareRestartReplySchema,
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
import { refuseOldCluster } from "../../../node/meta/old-cluster.ts";
import { decodeTopology } from "../../../node/meta/topology/codec.ts";
import type { Topology } from "../../../node/meta/topology/topology.ts";
import { RereadSecret } from "./reread-secret.ts";

export interface ManagerClientOptions extends CallerOptions {
  /** The managers' base URLs. The client uses the first manager that answers, until that manager fails. */
  readonly managers: readonly string[];
  readonly timeoutMs?: number;
  /** The CA and the client certificate in PEM, for managers that use TLS. If absent, the client uses plain HTTP. */
  readonly tls?: TlsMaterial;
  /** Reloads the cluster secret. Called when a manager does not know the client's current secret, as after a rotation. */
  readonly rereadSecret?: () => Promise<string>;
  /**
   * Explains why the client has only the read-only token, for example because a permission is missing.
   * This text is appended to the error when a call needs more than that token.
   */
  readonly readOnlyCause?: string;
  /** Makes every call throw `ClusterTooOld` if the cluster's feature level is too low. The first call reads the status for that. */
  readonly refusesOldCluster?: boolean;
}

interface ApiCall {
  readonly method: string;
  readonly path: string;
  readonly body?: object;
  readonly signal?: AbortSignal | undefined;
}

/**
 * The default timeout of a request to one manager. After it, the client tries the next manager.
 * It must exceed the 3 s that a manager may take to answer a failover request.
 */
const DEFAULT_TIMEOUT_MS = 4_000;
const changedSchema = z.object({ clusterId: z.string(), epoch: z.number() });
const levelSchema = statusReplySchema.pick({ featureLevel: true });
const nodePath = (node: string) => `/v1/nodes/${encodeURIComponent(node)}`;
const tablePath = (name: string) => `/v1/tables/${encodeURIComponent(name)}`;

/** The API for administration. Every method throws OperatingError with the manager's code, message and path. */
export class ManagerClient {
  readonly #options: ManagerClientOptions;
  readonly #caller: ProvenCaller;
  readonly #secret: RereadSecret;
  #preferred = 0;
  /** The running or successful check for `refusesOldCluster`. */
  #levelCheck: Promise<void> | undefined;

  /**
   * @param tls a source of renewable certificates, used instead of `options.tls`.
   * @throws OperatingError `BadCertificate` if the PEM texts are invalid.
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

  /** Whether this client has only the read-only token. */
  get isReadOnly(): boolean {
    return isReadOnlyToken(this.#secret.secrets[0] ?? "");
  }

  status(): Promise<StatusReply> {
    return this.#get("/v1/status", statusReplySchema);
  }

  cluster(): Promise<ClusterReply> {
    return this.#get("/v1/cluster", clusterReplySchema);
  }

  putCluster(request: PutClusterRequest): Promise<{ clusterId: string; epoch: number }> {
    return this.#ask({ method: "PUT", path: "/v1/cluster", body: request }, changedSchema);
  }

  async nodes(): Promise<readonly NodeReply[]> {
    return (await this.#ask({ method: "GET", path: "/v1/nodes" }, z.object({ nodes: z.array(nodeReplySchema) }))).nodes;
  }

  /** One node, with the tables of which it holds replicas. @param node id or name. */
  node(node: string): Promise<NodeReply> {
    return this.#get(nodePath(node), nodeReplySchema);
  }

  /** Starts or cancels the drain of a node. @param node id or name. */
  drain(node: string, body: DrainRequest): Promise<NodeStepReply> {
    return this.#ask({ method: "POST", path: `${nodePath(node)}/drain`, body }, nodeStepReplySchema);
  }

  /** Retires a node. @param node the node's id. A name would be ambiguous, because retiring frees the name for another node. */
  retire(node: string, body: RetireRequest): Promise<NodeStepReply> {
    return this.#ask({ method: "POST", path: `${nodePath(node)}/retire`, body }, nodeStepReplySchema);
  }

  /** Asks whether a node is safe to restart. @param node id or name. */
  restartSafety(node: string): Promise<RestartSafetyReply> {
    return this.#get(`${nodePath(node)}/restart-safety`, restartSafetyReplySchema);
  }

  /** Evicts a node's leaders by hand-overs, or undoes the eviction. @param node id or name. */
  handOver(node: string, body: HandOverRequest): Promise<HandOverReply> {
    return this.#ask({ method: "POST", path: `${nodePath(node)}/hand-over`, body }, handOverReplySchema);
  }

  /** Reserves a node for a restart, which hands over its slots. Callers poll. */
  prepareRestart(node: string, body: PrepareRestartRequest): Promise<PrepareRestartReply> {
    return this.#ask({ method: "POST", path: `${nodePath(node)}/prepare-restart`, body }, prepareRestartReplySchema);
  }

  /** Reserves the nodes that may restart together with `node`. */
  restartBatch(node: string, body: RestartBatchRequest): Promise<RestartBatchReply> {
    return this.#ask({ method: "POST", path: `${nodePath(node)}/restart-batch`, body }, restartBatchReplySchema);
  }

  /** Fails over one slot, or all slots that a node leads, to followers. */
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

  /** Lists the running moves and those that a rebalance would add. Changes nothing. */
  moves(): Promise<MovesReply> {
    return this.#get("/v1/moves", movesReplySchema);
  }

  /** Starts all moves that `moves()` lists, including cancelled and failed ones. */
  rebalance(): Promise<MovesReply> {
    return this.#ask({ method: "POST", path: "/v1/moves/rebalance", body: {} }, movesReplySchema);
  }

  /** Cancels the running moves. No move starts until a `rebalance`, a drain or a change of the declared placement. */
  cancelMoves(): Promise<CancelReply> {
    return this.#ask({ method: "POST", path: "/v1/moves/cancel", body: {} }, cancelReplySchema);
  }

  /** Starts moving a replica of a slot. A `Together` table moves as a whole. */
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
    return this.#get(tablePath(name), tableReplySchema);
  }

  /** Creates or updates a table. */
  putTable(name: string, request: PutTableRequest): Promise<{ clusterId: string; epoch: number }> {
    return this.#ask({ method: "PUT", path: tablePath(name), body: request }, changedSchema);
  }

  deleteTable(name: string, request: DeleteTableRequest): Promise<{ clusterId: string; epoch: number }> {
    return this.#ask({ method: "DELETE", path: tablePath(name), body: request }, changedSchema);
  }

  acceptLoss(name: string, body: AcceptLossRequest): Promise<{ clusterId: string; epoch: number }> {
    const path = `/v1/tables/${encodeURIComponent(name)}/accept-loss`;
    return this.#ask({ method: "POST", path, body }, changedSchema);
  }

  /** Replaces an etcd member whose volume is empty. */
  replaceMember(name: string, request: ReplaceMemberRequest): Promise<ReplaceMemberReply> {
    const path = `/v1/etcd/members/${encodeURIComponent(name)}/replace`;
    return this.#ask({ method: "POST", path, body: request }, replaceMemberReplySchema);
  }

  acceptArchiveLoss(): Promise<ArchiveLossReply> {
    return this.#ask({ method: "POST", path: "/v1/backup/accept-loss" }, archiveLossReplySchema);
  }

  /** Sends the archiver's report. The archiver calls this once a second. */
  reportBackup(body: BackupReport, signal?: AbortSignal): Promise<BackupReportReply> {
    return this.#ask({ method: "POST", path: "/v1/backup/report", body, signal }, backupReportReplySchema);
  }

  /** Sends a replicator's report. The error `NotFound` means that the table does not exist or is not a standby. */
  reportStandby(table: string, body: StandbyReport, signal?: AbortSignal): Promise<StandbyReply> {
    return this.#ask({ method: "POST", path: `${tablePath(table)}/standby`, body, signal }, standbyReplySchema);
  }

  /** Asks whether a standby can be promoted at a given backup or time. Poll until the replicator has answered. */
  checkPromotion(table: string, body: PromotionMoment): Promise<MomentCheck> {
    return this.#ask({ method: "POST", path: `${tablePath(table)}/standby/check`, body }, momentCheckSchema);
  }

  /**
   * Requests a named backup without a PikaBackup, so the backup is not held.
   * Repeating the request with the same `id` returns the backup's current state.
   */
  createBackup(body: BackupRequest): Promise<NamedBackup> {
    return this.#ask({ method: "POST", path: "/v1/backups", body }, namedBackupSchema);
  }

  /** Removes the request for a named backup that no PikaBackup holds. The archive is not changed. */
  deleteBackup(name: string): Promise<DeleteBackupReply> {
    return this.#ask({ method: "DELETE", path: "/v1/backups", body: { name } }, deleteBackupReplySchema);
  }

  /** The named backups that are pending, held or recently finished. */
  backups(): Promise<NamedBackupsReply> {
    return this.#get("/v1/backups", namedBackupsReplySchema);
  }

  /** Declares the complete list of backups that PikaBackups hold. A backup that is missing from the list is no longer held. */
  holdBackups(backups: readonly HeldBackup[]): Promise<NamedBackupsReply> {
    return this.#ask({ method: "PUT", path: "/v1/backups/held", body: { backups } }, namedBackupsReplySchema);
  }

  /** Returns the traffic by node and by table, and the nodes that are down. Meant to be polled every one or two seconds. */
  live(): Promise<LiveReply> {
    return this.#get("/v1/live", liveReplySchema);
  }

  tableSlots(name: string): Promise<SlotsReply> {
    return this.#get(`${tablePath(name)}/slots`, slotsReplySchema);
  }

  /** The last log position of each slot of a table. The positions cover every write acknowledged before the call. */
  logEnds(name: string): Promise<LogEndsReply> {
    return this.#get(`${tablePath(name)}/log-ends`, logEndsReplySchema);
  }

  /** Returns a table's hottest and largest keys. A call samples the keys again if the last sample is at least two seconds old. */
  tableKeys(name: string): Promise<KeysReply> {
    return this.#get(`${tablePath(name)}/keys`, keysReplySchema);
  }

  /** The names and ACL rules of a table's users, including users created by ACL SETUSER. */
  tableUsers(name: string): Promise<UsersReply> {
    return this.#get(`${tablePath(name)}/users`, usersReplySchema);
  }

  tableRanges(name: string): Promise<RangesReply> {
    return this.#get(`${tablePath(name)}/ranges`, rangesReplySchema);
  }

  /** Proposes split keys, and changes nothing. Each call makes the nodes sample their keys, unless they have just done so. */
  proposeSplitKeys(name: string, { count, by }: ProposalQuery): Promise<ProposalReply> {
    const query = new URLSearchParams({ by, ...(count && { count: String(count) }) });
    return this.#get(`${tablePath(name)}/split-keys?${query}`, proposalReplySchema);
  }

  slowCommands(name: string): Promise<SlowCommandsReply> {
    return this.#get(`${tablePath(name)}/slow-commands`, slowCommandsReplySchema);
  }

  events({ table, limit }: { readonly table?: string; readonly limit?: number } = {}): Promise<EventsReply> {
    const query = new URLSearchParams({ ...(table && { table }), ...(limit && { limit: String(limit) }) });
    return this.#get(query.size === 0 ? "/v1/events" : `/v1/events?${query}`, eventsReplySchema);
  }

  /** Shows what `handOver` would do, and changes nothing. @param node id or name. */
  previewHandOver(node: string): Promise<HandOverPreview> {
    return this.#get(`${nodePath(node)}/hand-over/preview`, handOverPreviewSchema);
  }

  /** Shows what `drain` would do, and changes nothing. @param node id or name. */
  previewDrain(node: string): Promise<DrainPreview> {
    return this.#get(`${nodePath(node)}/drain/preview`, drainPreviewSchema);
  }

  /** Shows what `cancelMoves` would do, and changes nothing. */
  previewCancel(): Promise<CancelReply> {
    return this.#get("/v1/moves/cancel/preview", cancelReplySchema);
  }

  close(): void {
    this.#caller.close();
  }

  #get<T>(path: string, schema: z.ZodType<T>): Promise<T> {
    return this.#ask({ method: "GET", path }, schema);
  }

  async #ask<T>(call: ApiCall, schema: z.ZodType<T>): Promise<T> {
    if (this.#options.refusesOldCluster) {
      this.#levelCheck ??= this.#checkLevel();
      await this.#levelCheck;
    }
    return this.#askWithCurrentSecret(call, schema);
  }

  async #checkLevel(): Promise<void> {
    try {
      const status = await this.#askWithCurrentSecret({ method: "GET", path: "/v1/status" }, levelSchema);
      refuseOldCluster(status, "the cluster");
    } catch (error) {
      this.#levelCheck = undefined;
      throw error;
    }
  }

  async #askWithCurrentSecret<T>(call: ApiCall, schema: z.ZodType<T>): Promise<T> {
    const [used] = this.#secret.secrets;
    try {
      return await this.#askInTurn(call, schema);
    } catch (error) {
      if (!(error instanceof OperatingError)) throw error;
      const { code, message, data } = error;
      const { readOnlyCause } = this.#options;
      if (readOnlyCause !== undefined && code === "ReadOnly")
        throw new OperatingError(code, `${message}\n${readOnlyCause}`, { data, cause: error });
      if (code !== "ManagerUnproven") throw error;
      await this.#secret.reread();
      // The manager's reply could not be authenticated. Retry only if the reload gave a new secret, and the call is a GET.
      // Any other call may already have taken effect.
      if (this.#secret.secrets[0] === used || call.method !== "GET") throw error;
      return this.#askInTurn(call, schema);
    }
  }

  async #askInTurn<T>({ method, path, body, signal }: ApiCall, schema: z.ZodType<T>): Promise<T> {
    const { managers } = this.#options;
    let failure: unknown;
    let refusal: HttpReply | undefined;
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
        if (error instanceof OperatingError && error.code === "HttpFailed" && !signal?.aborted) failure = error;
        else throw error;
      }
    }
    // A 503 from one manager is more informative than the connection errors of the others.
    if (refusal !== undefined) return readReply(refusal, schema);
    const why = failure === undefined ? "" : `: ${messageOf(failure)}`;
    const text = `no manager answered (${managers.join(", ")})${why}`;
    throw new OperatingError("ManagerUnavailable", text, { cause: failure });
  }
}
