/** The rules for nodes that restart together (docs/operations/upgrade.md). They use none of the manager's code. Pure. */

export interface BatchLayout {
  readonly nodes: readonly string[];
  readonly maxUnavailable: number;
  /** The nodes that hold each slot, or each whole `Together` table. The map's keys are labels for error messages. */
  readonly groups: ReadonlyMap<string, readonly string[]>;
}

/**
 * Returns the rules that this batch of restarting nodes breaks. @param isFirst whether it is the rolling restart's first batch.
 */
export function findBatchProblems(batch: readonly string[], layout: BatchLayout, isFirst = false): string[] {
  if (batch.length < 2) return [];
  const { nodes, maxUnavailable, groups } = layout;
  const shared = [...groups].filter(([, holders]) => holders.filter((node) => batch.includes(node)).length > 1);
  // Even if one more node fails, at least half of all nodes must remain, so that they can revoke the failed node's lease.
  const isMajorityLeft = nodes.length - batch.length - 1 >= nodes.length / 2;
  return [
    ...(isFirst ? ["the first node must go alone"] : []),
    ...(batch.length > maxUnavailable ? [`maxUnavailable is ${maxUnavailable}`] : []),
    ...(isMajorityLeft ? [] : [`too few of the ${nodes.length} nodes stay`]),
    ...shared.map(([name]) => `they share ${name}`),
  ].map((reason) => `${batch.join(" and ")} are down together, but ${reason}`);
}

/** Whether the rules allow any two of these nodes to restart together. */
export function hasPossibleBatch(due: readonly string[], layout: BatchLayout): boolean {
  return due.some((a, index) => due.slice(index + 1).some((b) => findBatchProblems([a, b], layout).length === 0));
}
