/**
 * Sends the table specs of a local cluster to its manager. A quota that would evict most of a table waits for confirmation.
 * Only changed tables are sent, because each request makes the manager plan and store the table.
 */

import { isDeepStrictEqual } from "node:util";
import type { PutTableRequest, TableReply, TableSpec } from "../../../node/meta/api/manager-api.ts";
import { modeFieldsOf } from "../../api/v1alpha1/table/consistency.ts";
import { keyLayoutOf } from "../../api/v1alpha1/table/distribution.ts";
import { findQuotaHold, type SizedTable } from "../../api/v1alpha1/table/eviction-guard.ts";
import { withLeaders } from "../../api/v1alpha1/table/leaders.ts";
import { tablePlacementOf } from "../../api/v1alpha1/table/placement.ts";
import { isDeclared } from "../../api/v1alpha1/table/standby-spec.ts";
import { declareLocalStandby, waitsForPromotion } from "../standby/standby-declaration.ts";
import type { ApplyDeadlines } from "./apply-deadlines.ts";
import { applyHold, type QuotaHolds } from "./held-quotas.ts";
import type { LocalTable } from "./plan.ts";
import type { ScalingDeps } from "./scaling.ts";
import { checkNewTables, isAccessOmitted } from "./table-access.ts";

export type KnownTable = SizedTable &
  Pick<
    TableReply,
    | "name"
    | "owner"
    | "generation"
    | "isTogether"
    | "mode"
    | "nextMode"
    | "restore"
    | "heldQuota"
    | "restoreSource"
    | "readOnly"
    | "standby"
  >;

/** The parts of a plan that cannot be applied yet. They wait for the user's confirmation, or for a promotion. */
export interface Waiting {
  readonly holds: QuotaHolds;
  /** The names of the standbys whose `consistency` or `quota` cannot be applied until they are promoted. */
  readonly unpromoted: readonly string[];
}

export interface TablePort {
  tables(): Promise<readonly KnownTable[]>;
  putTable(name: string, request: PutTableRequest): Promise<unknown>;
}

interface LocalTablesDeps {
  readonly manager: ScalingDeps["manager"] & TablePort;
  readonly hashPassword: (password: string) => string;
}

interface TableIntent {
  readonly tables: readonly LocalTable[];
  readonly owner: string;
  readonly generation: number;
}

/**
 * Up to this many tables are sent to the manager one at a time, so that they are created in the order of the manifests.
 * More tables are sent concurrently.
 */
const FEW_TABLES = 32;
/** The number of tables that are sent to the manager concurrently. The manager can then place them all in one topology update. */
const TABLES_AT_ONCE = 16;

export class LocalTables {
  readonly #deps: LocalTablesDeps;

  constructor(deps: LocalTablesDeps) {
    this.#deps = deps;
  }

  async put(deadlines: ApplyDeadlines, { tables, owner, generation }: TableIntent): Promise<Waiting> {
    const { known: before, holds } = await deadlines.untilAccepted(() => this.#readTables(tables));
    checkNewTables(tables.filter(({ name }) => !before.has(name)));
    const changed = tables
      .map((table) => {
        const { name, restoreSource } = table;
        const held = applyHold(specOfTable(table, this.#deps.hashPassword), holds.get(name));
        const spec = declareLocalStandby(withLeaders(held.spec, before.get(name)), table, before.get(name));
        return { name, ...held, spec, ...(restoreSource && { restoreSource }) };
      })
      .filter(({ name, spec, heldQuota, restoreSource }) => {
        const has = before.get(name);
        // Generation 0 means that the managers' metadata was restored. The managers then move none of the table's replicas until
        // they get its spec again. So send the spec even if it is unchanged.
        if (has?.owner !== owner || has.generation === 0) return true;
        if (restoreSource && !isDeepStrictEqual(has.restoreSource, restoreSource)) return true;
        return !isDeclared(has.spec, spec) || !isDeepStrictEqual(has.heldQuota, heldQuota);
      });
    const atOnce = changed.length > FEW_TABLES ? TABLES_AT_ONCE : 1;
    for (let done = 0; done < changed.length; done += atOnce) {
      deadlines.signal.throwIfAborted();
      deadlines.report(`table ${done + 1} of ${changed.length}: ${changed[done]?.name}`);
      const puts = changed
        .slice(done, done + atOnce)
        .map(({ name, ...request }) =>
          deadlines.untilAccepted(() => this.#deps.manager.putTable(name, { owner, generation, ...request })),
        );
      await Promise.all(puts);
      deadlines.count(done + 1);
    }
    deadlines.begin();
    const unpromoted = tables.filter((one) => waitsForPromotion(one, before.get(one.name))).map(({ name }) => name);
    return { holds, unpromoted };
  }

  /** Returns the names of the tables that have a password only because the manager has kept it. */
  async listKeptPasswords(tables: readonly LocalTable[]): Promise<string[]> {
    const omitted = new Set(tables.filter(isAccessOmitted).map(({ name }) => name));
    const known = omitted.size > 0 ? await this.#deps.manager.tables() : [];
    return known
      .filter(({ name, spec }) => omitted.has(name) && spec.passwordHashes.length > 0)
      .map(({ name }) => name);
  }

  /**
   * Checks again which quota changes need the user's confirmation, and returns them.
   * It also reports them to the manager as pending, without applying them.
   */
  async recheckHolds({ tables, ...intent }: TableIntent): Promise<QuotaHolds> {
    const { manager } = this.#deps;
    const { known, holds } = await this.#readTables(tables);
    for (const [name, { held }] of holds) {
      const table = known.get(name);
      // Sending the manager's own spec back would declare it as the desired one. Skip the table where that is unsafe:
      // - Its generation is 0, so the spec comes from restored metadata and may be old. Only `pika apply` may declare it again.
      // - The manager has only just been elected (`isSettling`), so the generation is not reliable yet.
      if (!table?.generation || table.isSettling) continue;
      await manager.putTable(name, { ...intent, spec: table.spec, heldQuota: held });
    }
    return holds;
  }

  /** Reads all tables from the manager, and finds the quota changes in `tables` that need confirmation. */
  async #readTables(
    tables: readonly LocalTable[],
  ): Promise<{ readonly known: ReadonlyMap<string, KnownTable>; readonly holds: QuotaHolds }> {
    const { manager } = this.#deps;
    const nodes = tables.some(hasEvictionPolicy) ? await manager.nodes() : [];
    const known = new Map((await manager.tables()).map((table) => [table.name, table]));
    const holds = tables.flatMap(({ name, features, confirmation }) => {
      const table = known.get(name);
      const hold = table && findQuotaHold({ wanted: features?.quota, table, nodes, confirmation });
      return hold ? [[name, hold] as const] : [];
    });
    return { known, holds: new Map(holds) };
  }
}

/** Builds the table spec that is sent to the manager. Pass the result through `withLeaders` and `declareLocalStandby`. */
export function specOfTable(table: LocalTable, hashPassword: (password: string) => string): TableSpec {
  const { replicas, clientRouting, password } = table;
  const passwordHashes = hashPasswords([password, table.previousPassword], hashPassword);
  return {
    ...keyLayoutOf(table),
    replicas,
    clientRouting,
    passwordHashes,
    ...(table.access && { access: table.access }),
    ...modeFieldsOf(table),
    ...tablePlacementOf(table),
    ...table.features,
    ...(table.restore && { restore: true }),
  };
}

export function hasEvictionPolicy({ features }: LocalTable): boolean {
  return features?.quota?.evictionPolicy !== undefined;
}

/** Returns the hashes of the passwords. Skips passwords that are undefined or empty. */
export function hashPasswords(
  passwords: readonly (string | undefined)[],
  hash: (password: string) => string,
): string[] {
  return passwords.flatMap((password) => (password ? hash(password) : []));
}
