/** A standby's view of its source's archive (docs/decisions/0071-standby-tables.md). It only reads the store. */

import { present } from "../../../node/base/assert.ts";
import type { StandbyReply, StandbySource } from "../../../node/meta/api/standby-api.ts";
import { readTable } from "../../archive/documents.ts";
import { tableKey } from "../../archive/names.ts";
import type { Goal, Plan, SourceArchive, Standing } from "../ports.ts";
import { CutPlanner, type FollowerDeps } from "./cut-planner.ts";
import { describeSource, findSource, type SourceName } from "./find-source.ts";

export class ArchiveFollower implements SourceArchive {
  readonly #name: SourceName;
  readonly #deps: FollowerDeps;
  #found: { readonly source: StandbySource; readonly planner: CutPlanner } | undefined;

  constructor(name: SourceName, deps: FollowerDeps) {
    this.#name = name;
    this.#deps = deps;
  }

  /**
   * Finds the source table, and caches the result.
   * If the manager has recorded a different source (`known`), that one is used. Another replicator may have reported it first.
   */
  async find(known: StandbyReply["source"], signal: AbortSignal): Promise<StandbySource> {
    const earlier = this.#found?.source;
    const fits = (field: "folder" | "hashSeed") => known?.[field] === undefined || known[field] === earlier?.[field];
    if (earlier !== undefined && fits("folder") && fits("hashSeed")) return earlier;
    const table = await findSource(this.#deps.store, { ...this.#name, known }, { signal });
    const source = describeSource(table);
    this.#found = { source, planner: new CutPlanner(table, `cut-${source.hashSeed}`, this.#deps) };
    return source;
  }

  async plan(standing: Standing, goal: Goal, signal: AbortSignal): Promise<Plan> {
    return present(this.#found, "a source that `find` has found").planner.plan(standing, goal, signal);
  }

  async probe(signal: AbortSignal): Promise<void> {
    await this.#deps.store.get(tableKey(this.#found?.source.folder ?? ""), { signal, maxBytes: 1 });
  }

  async isReadOnly(signal: AbortSignal): Promise<boolean> {
    const folder = this.#found?.source.folder;
    return folder !== undefined && (await readTable(this.#deps.store, folder, { signal }))?.readOnly === true;
  }
}
