/** The buttons that open a dialog. None of them changes anything by itself. */

import { signal } from "@preact/signals";
import type { Action, ManifestChange, SplitRequest } from "../../api/views.ts";

/** Selects the open dialog: an action to confirm, a manifest change, or a request for split keys. Null if no dialog is open. */
export const asked = signal<
  { readonly action: Action } | { readonly change: ManifestChange } | { readonly request: SplitRequest } | null
>(null);

export const ACTION_LABELS: Readonly<Record<Action["kind"], string>> = {
  handOver: "Hand over",
  undoHandOver: "Allow leaders",
  drain: "Drain",
  undoDrain: "Cancel drain",
  rebalance: "Rebalance",
  cancelMoves: "Cancel moves",
  backUp: "Back up",
};

export const CHANGE_LABELS: Readonly<Record<ManifestChange["kind"], string>> = {
  nodes: "Scale",
  replicas: "Change replicas",
  mode: "Change mode",
  quota: "Set quota",
};

function DialogButton(props: { label: string; of?: string; isSmall: boolean; subject: typeof asked.value }) {
  const open = () => {
    asked.value = props.subject;
  };
  return (
    <button
      type="button"
      class={props.isSmall ? "button small" : "button"}
      aria-haspopup="dialog"
      aria-label={props.of === undefined ? props.label : `${props.label} ${props.of}`}
      onClick={open}
    >
      {props.label}…
    </button>
  );
}

export function ActionButton({ action, isSmall = false }: { action: Action; isSmall?: boolean }) {
  const of = "node" in action ? { of: action.node } : {};
  return <DialogButton label={ACTION_LABELS[action.kind]} {...of} isSmall={isSmall} subject={{ action }} />;
}

export function ManifestButton({ change, isSmall = false }: { change: ManifestChange; isSmall?: boolean }) {
  return <DialogButton label={CHANGE_LABELS[change.kind]} isSmall={isSmall} subject={{ change }} />;
}

export function ProposalButton({ request }: { request: SplitRequest }) {
  return <DialogButton label="Propose split keys" isSmall subject={{ request }} />;
}
