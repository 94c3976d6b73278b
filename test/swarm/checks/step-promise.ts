/** Combines the promises of everything that happens in a step: its fault, its edit, and pauses that the machine adds. Pure. */

import type { Fault } from "../faults/fault.ts";
import { FAULTS } from "../faults/faults.ts";
import type { Step } from "../plan/plan.ts";
import { applyEdit, clusterSettings, type Edit, type Setup, tableSettings } from "../plan/setup.ts";
import { type Situation, type TablePromise, UNDISTURBED, weakest, whenNodeFails, whenNodeStops } from "./promises.ts";

/** What the edit of a field may do to clients. Every other edit must go unnoticed. */
interface EditEffect {
  /** Nodes that restart or leave. */
  hit?(before: Setup, after: Setup): string[];
  /** For all tables if the field is the cluster's, and else for the edited table. */
  promise(situation: Situation): TablePromise;
  readonly errors?: readonly string[];
}

const nodesOf = (setup: Setup) =>
  Array.from({ length: clusterSettings(setup).nodeCount }, (_, index) => `node-${index}`);
const mayFail = () => ({ ...UNDISTURBED, mayFail: true });

const EDIT_EFFECTS: Readonly<Record<string, EditEffect>> = {
  "nodes.storage.engine": { hit: nodesOf, promise: (situation) => whenNodeStops({ ...situation, isOnVictim: true }) },
  "nodes.replicas": {
    hit: (before, after) => nodesOf(before).slice(nodesOf(after).length),
    promise: () => UNDISTURBED,
  },
  // A user that is removed loses its connections.
  users: { promise: mayFail },
};

export interface StepFacts {
  readonly step: Step;
  /** Before the step's edit. */
  readonly setup: Setup;
  /** The tables that had a replica on the victim when the step began. */
  readonly onVictim: readonly string[];
  /** The machine kept a process from running. */
  readonly isStarved: boolean;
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

/** While an edit is in progress, a table has only what both its old and its new settings promise. */
export function promiseInStep(table: string, { step, setup, onVictim, isStarved }: StepFacts): TablePromise {
  const { edit } = step;
  const isEdited = edit !== undefined && (edit.table ?? table) === table;
  const promises = [setup, applyEdit(setup, edit)].map((one) => {
    const situation: Situation = {
      cluster: clusterSettings(one),
      table: tableSettings(one, table),
      isOnVictim: isEdited || onVictim.includes(table),
      isTarget: step.table === table,
    };
    const promise = weakest(
      FAULTS[step.fault].promise(situation),
      (isEdited && effectOf(edit)?.promise(situation)) || UNDISTURBED,
      isStarved ? { ...UNDISTURBED, loss: whenNodeFails({ ...situation, isOnVictim: true }).loss } : UNDISTURBED,
    );
    return { ...promise, readsLast: situation.table.isConsistent && promise.loss === "none" };
  });
  return weakest(...promises);
}
