/** Wraps `ScriptedNodes` with the manager API calls and the archiver reports for backup and restore. */

import { onTestFinished } from "vitest";
import { present } from "../../../node/base/assert.ts";
import {
  type BackupReport,
  type BackupSpec,
  backupReportReplySchema,
  namedBackupsReplySchema,
  type TableBackup,
} from "../../../node/meta/api/backup-api.ts";
import { statusReplySchema, type TableSpec, tableReplySchema } from "../../../node/meta/api/manager-api.ts";
import { MAX_FEATURE_LEVEL } from "../../../node/meta/protocol-version.ts";
import type { RestoreSource } from "../../../node/meta/tables/restore-source.ts";
import { answerStatus, answerTable, type Question } from "../../../operator/manager/api/answers.ts";
import { answerBackups } from "../../../operator/manager/api/backup-steps.ts";
import { findTable } from "../../../operator/manager/core/cluster-state.ts";
import { slotsLedBy } from "../../../operator/manager/core/slot-changes.ts";
import { tableSpec } from "./cluster-states.ts";
import { ScriptedNodes } from "./scripted-nodes.ts";

export class ScriptedBackup {
  readonly play: ScriptedNodes;

  constructor(play: ScriptedNodes) {
    this.play = play;
  }

  /** Starts a cluster with two nodes and the table `t`, and sets its backup spec. */
  static async start(backup?: BackupSpec, table: Partial<TableSpec> = {}): Promise<ScriptedBackup> {
    const scripted = new ScriptedBackup(await ScriptedNodes.onMachines(["a", "b"], { slots: 2, ...table }));
    await scripted.configure(backup);
    return scripted;
  }

  get question(): Question {
    const { session, state, clock } = this.play;
    return { session, state, nowMs: clock.monotonicMs(), wallMs: clock.wallMs() };
  }

  get nowMs(): number {
    return Math.round(this.play.clock.wallMs());
  }

  get status() {
    return statusReplySchema.parse(answerStatus(this.question).body);
  }

  get backups() {
    return namedBackupsReplySchema.parse(answerBackups(this.question).body);
  }

  table(name = "t") {
    return tableReplySchema.parse(answerTable(this.question, name).body);
  }

  /** Returns the table as it appears in the topology that the manager sends to nodes. */
  sent(name = "t") {
    const { id } = present(findTable(this.play.state, name), "the table").table;
    return present(this.play.session.feed.current?.tables.get(id), "the table");
  }

  /**
   * Makes each node report its `index` as its log position. Node 1's clock is behind.
   * Returns the set of the nodes that report no slots, which the caller may change.
   */
  answerPositions(): Set<number> {
    const { play } = this;
    const silent = new Set<number>();
    const ended = new AbortController();
    onTestFinished(() => ended.abort());
    play.check = () => {
      const { relay } = play.session.insight;
      for (const number of relay.isWatched ? [0, 1] : []) {
        const { nodeId } = play.node(number);
        void relay.poll(nodeId, ended.signal).then(({ questions }) => {
          const { index } = play.node(number);
          const led = silent.has(number) ? [] : slotsLedBy(play.state, nodeId);
          const slots = led.map((one): [typeof one.table, number, number, number, number] => [
            ...([one.table, one.index, one.slot.term, index, 9000 - number] as const),
          ]);
          for (const { id } of questions) relay.noteAnswer({ nodeId, id, answer: { kind: "positions", slots } });
        });
      }
    };
    return silent;
  }

  async configure(backup: BackupSpec | undefined): Promise<void> {
    const spec = { nodes: 2, adminPasswordHashes: [], backup };
    await this.play.session.putCluster({ owner: "o", generation: 1, spec });
  }

  async putTable(name: string, spec: Partial<TableSpec> = {}, restoreSource?: RestoreSource): Promise<object> {
    const request = { owner: "o", generation: 1, restoreSource, spec: tableSpec({ slots: 2, ...spec }) };
    return (await this.play.session.putTable(name, request)).body;
  }

  /** Returns an archiver's report for a table that can be restored to any time in the last minute. */
  archived(name = "t", over: Partial<TableBackup> = {}): TableBackup {
    const fromMs = this.nowMs - 60_000;
    return {
      id: this.sent(name).id,
      name,
      windows: [{ fromMs, untilMs: this.nowMs }],
      lastBaseCopyMs: fromMs,
      ...over,
    };
  }

  async report(over: Partial<BackupReport> = {}) {
    const body = {
      run: "a".repeat(16),
      url: "s3://b/p",
      tables: [this.archived()],
      backups: [],
      uploadedBytes: 0,
      maxFeatureLevel: MAX_FEATURE_LEVEL,
    };
    return backupReportReplySchema.parse(await this.play.post("/v1/backup/report", { ...body, ...over }));
  }

  /** Advances time quickly, with one heartbeat per second so that the nodes still count as alive. */
  async skip(durationMs: number): Promise<void> {
    for (let ms = 0; ms < durationMs; ms += 1000) {
      this.play.clock.advance(950);
      await this.play.pass(50);
    }
  }
}
