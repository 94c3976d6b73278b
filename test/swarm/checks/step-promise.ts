/** Computes a table's guarantees in a step, as the weakest of those for the fault, the edit, and any CPU starvation. Pure. */

import type { Fault } from "../faults/fault.ts";
import { FAULTS } from "../faults/faults.ts";
import type { Step } from "../plan/plan.ts";
import { applyEdit, clusterSettings, type Edit, type Setup, tableSettings } from "../plan/setup.ts";
import { isDurable, type Situation, type TablePromise, UNDISTURBED, weakest, whenNodeFails } from "./promises.ts";

/** The effects that editing a field may have on clients. Edits of fields without an `EditEffect` must not affect clients. */
interface EditEffect {
  /** Returns the nodes that the edit restarts or removes. */
  hit?(before: Setup, after: Setup): string[];
  /** Returns the guarantees during the edit. They apply to all tables for a cluster field, and otherwise to the edited table. */
  promise(situation: Situation): TablePromise;
  readonly errors?: readonly string[];
}

const nodesOf = (setup: Setup) =>
  Array.from({ length: clusterSettings(setup).nodeCount }, (_, index) => `node-${index}`);
const mayFail = () => ({ ...UNDISTURBED, mayFail: true });

const EDIT_EFFECTS: Readonly<Record<string, EditEffect>> = {
  "nodes.replicas": {
    hit: (before, after) => nodesOf(before).slice(nodesOf(after).length),
    promise: () => UNDISTURBED,
  },
  // A login that is removed, or whose password changes, loses its connections.
  passwordSecretRef: { promise: mayFail },
  users: { promise: mayFail },
};

export interface StepFacts {
  readonly step: Step;
  /** The setup before the step's edit. */
  readonly setup: Setup;
  /** The tables that had a replica on the victim when the step began, or when its fault interrupted an edit. */
  readonly onVictim: readonly string[];
  /** Whether the overloaded test machine starved a process of CPU during the step. */
  readonly isStarved: boolean;
  /** Whether the cluster's feature level had receipts when the step began. */
  readonly hasReceipts: boolean;
}

function effectOf(edit: Edit | undefined): EditEffect | undefined {
  return edit && EDIT_EFFECTS[edit.path];
}

export function listHitByEdit(setup: Setup, edit: Edit | undefined): string[] {
  return effectOf(edit)?.hit?.(setup, applyEdit(setup, edit)) ?? [];
}

export function listStepErrors({ fault, edit }: Step): string[] {
  return [...((FAULTS[fault] as Fault).errors ?? []), ...(effectOf(edit)?.errors ?? [])];
}

/**
 * Returns the table's guarantees in the step. During an edit, only guarantees that both the old and the new settings give apply.
 */
export function promiseInStep(table: string, facts: StepFacts): TablePromise {
  const { step, setup, onVictim, isStarved } = facts;
  const { edit } = step;
  const isEdited = edit !== undefined && (edit.table ?? table) === table;
  const promises = [setup, applyEdit(setup, edit)].map((one) => {
    const situation: Situation = {
      cluster: clusterSettings(one),
      table: tableSettings(one, table),
      isOnVictim: isEdited || onVictim.includes(table),
      isTarget: step.table === table,
    };
    const ofEdit = (isEdited && effectOf(edit)?.promise(situation)) || UNDISTURBED;
    const promise = weakest(
      FAULTS[step.fault].promise(situation),
      ofEdit,
      isStarved ? { ...UNDISTURBED, loss: whenNodeFails({ ...situation, isOnVictim: true }).loss } : UNDISTURBED,
    );
    const readsLast = isDurable(situation.table) && promise.loss === "none";
    const knowsOutcomes = readsLast && !ofEdit.mayFail && keepsReceipts(table, facts);
    return { ...promise, readsLast, followerReadsLast: readsLast && situation.table.isConsistent, knowsOutcomes };
  });
  return weakest(...promises);
}

/** Whether a synchronous or consistent table has receipts throughout the step. A change of its mode may interrupt them. */
function keepsReceipts(table: string, { step, setup, hasReceipts }: StepFacts): boolean {
  const { hidesOutcomes }: Fault = FAULTS[step.fault];
  if (!hasReceipts || hidesOutcomes === "all" || (hidesOutcomes === "target" && step.table === table)) return false;
  return tableSettings(setup, table).isConsistent === tableSettings(applyEdit(setup, step.edit), table).isConsistent;
}
