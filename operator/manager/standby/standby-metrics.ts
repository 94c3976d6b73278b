/** Defines the metrics of standbys. A table's time series disappear once it is promoted. */

import type { Metrics } from "../../../node/base/metrics.ts";
import type { StandbyStatus } from "../../../node/meta/api/standby-api.ts";
import { LAGGING } from "../../diagnosis/rules/standbys.ts";
import type { TableRecord } from "../core/cluster-state.ts";
import type { LeaderSession } from "../leader-session.ts";

type Read = (status: StandbyStatus, record: TableRecord) => number | undefined;

export function observeStandbys(metrics: Metrics, current: () => LeaderSession | undefined): void {
  const observe = (name: string, help: string, read: Read): void => {
    metrics.observeEach(
      { name: `pika_manager_standby_${name}`, help: `${help}, while leading.`, labels: ["table"] },
      () => {
        const session = current();
        return [...(session?.state?.tables.values() ?? [])].flatMap((record): [string[], number][] => {
          const status = record.table.standby && session?.standbys.statusOf(record);
          const value = status && read(status, record);
          return value === undefined ? [] : [[[record.table.name], value]];
        });
      },
    );
  };
  observe(
    "reached_timestamp_seconds",
    "The source's moment that a standby table has reached",
    ({ reachedMs }) => reachedMs && reachedMs / 1000,
  );
  observe(
    "lag_seconds",
    "The age of the moment that a standby table has reached, including its delay",
    ({ lagSeconds }) => lagSeconds,
  );
  observe(
    "delay_seconds",
    "The delaySeconds of a standby table",
    (_status, { spec }) => spec.replicaOf?.delaySeconds ?? 0,
  );
  observe("failing", "1 if a standby table has a problem other than its lag", ({ problem }) =>
    Number(problem !== undefined && problem.reason !== LAGGING),
  );
}
