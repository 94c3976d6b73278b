/** A node's action buttons: hand over and drain, or the buttons that undo them. */

import type { NodeView } from "../../api/views.ts";
import { ActionButton } from "../actions/buttons.tsx";

export function NodeActions({ node, isSmall = false }: { node: NodeView; isSmall?: boolean }) {
  const { name, areLeadersEvicted, isDraining } = node;
  return (
    <>
      <ActionButton action={{ kind: areLeadersEvicted ? "undoHandOver" : "handOver", node: name }} isSmall={isSmall} />
      <ActionButton action={{ kind: isDraining ? "undoDrain" : "drain", node: name }} isSmall={isSmall} />
    </>
  );
}
