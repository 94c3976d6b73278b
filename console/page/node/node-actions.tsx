/** The buttons for what can be done with a node in its present state. */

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
