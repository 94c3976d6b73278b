/** Builds a PikaTable's status fields and condition for its ordered index. The index does not affect `Ready`. Pure. */

import type { TableReply } from "../../../../node/meta/api/manager-api.ts";
import { describeIndexWait } from "../../../../node/meta/reports/ordered-keys-report.ts";
import { distributionOf } from "../../../api/v1alpha1/table/distribution.ts";
import type { Condition } from "../../../kube/core/status-change.ts";
import { makeCondition, type Why } from "../../core/conditions.ts";
import type { TableObservation, TableStatus } from "./table-observation.ts";

export const ORDERED_KEYS_READY = "OrderedKeysReady";
/** The reason of `OrderedKeysReady` while the ordered index is built for the first time. */
export const INDEX_BUILDING = "IndexBuilding";

/** The status fields of the ordered index. They keep their previous values while no manager answers. */
export function orderedKeysPartOf(
  { live, manager }: TableObservation,
  known: TableReply | undefined,
): Pick<TableStatus, "distribution" | "orderedKeys"> {
  if (manager.kind === "Unavailable") {
    const { distribution, orderedKeys } = live.status ?? {};
    return { ...(distribution && { distribution }), ...(orderedKeys && { orderedKeys }) };
  }
  if (known?.orderedKeys === undefined) return {};
  return { distribution: distributionOf(known.spec), orderedKeys: { percent: known.orderedKeys.percent } };
}

/**
 * Builds the `OrderedKeysReady` condition, which is present while the table has ordered keys.
 * The condition does not show the progress of the index build, which is in `status.orderedKeys.percent`.
 */
export function judgeOrderedKeys({ live, manager }: TableObservation, known: TableReply | undefined): Condition[] {
  const before = live.status?.conditions?.find(({ type }) => type === ORDERED_KEYS_READY);
  if (manager.kind === "Unavailable") return before ? [before] : [];
  if (known?.orderedKeys === undefined) return [];
  const { isReady, silentNodes } = known.orderedKeys;
  if (isReady) {
    const message = "every replica has a complete ordered index";
    return [makeCondition(ORDERED_KEYS_READY, true, { reason: "IndexComplete", message })];
  }
  const silence = silentNodes ? `; no report yet from ${silentNodes.join(", ")}` : "";
  const why: Why =
    before === undefined || before.reason === INDEX_BUILDING
      ? { reason: INDEX_BUILDING, message: `the ordered index is being built, and commands work without it${silence}` }
      : { reason: "IndexUnconfirmed", message: `a new or restarted replica has not confirmed its index yet${silence}` };
  const wait = describeIndexWait(known.orderedKeys);
  return [makeCondition(ORDERED_KEYS_READY, false, wait ? { ...why, message: `${why.message}; ${wait}` } : why)];
}
