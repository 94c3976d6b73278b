/** The id types of clusters, nodes, tables and replicas. Only these identify things: names, ordinals and addresses never do. */

declare const brand: unique symbol;
type Branded<T, Name extends string> = T & { readonly [brand]: Name };

/** A cluster's id: 128 random bits as 32 lower-case hex digits. It is generated once, when the cluster is bootstrapped. */
export type ClusterId = Branded<string, "ClusterId">;
/** A node's id: 128 random bits as 32 lower-case hex digits. The node writes it to its data directory when it first starts. */
export type NodeId = Branded<string, "NodeId">;
/** A table's id, a positive 32-bit integer. The manager assigns it, and never reuses it. */
export type TableId = Branded<number, "TableId">;
/**
 * A replica's id, a positive safe integer. The manager assigns a new id whenever it places a replica on a node,
 * and never reuses one.
 */
export type ReplicaId = Branded<number, "ReplicaId">;

const HEX_128 = /^[0-9a-f]{32}$/;

/** Validates a node id from external input. Returns undefined if it is malformed. */
export function parseNodeId(text: string): NodeId | undefined {
  return HEX_128.test(text) ? (text as NodeId) : undefined;
}

export function parseClusterId(text: string): ClusterId | undefined {
  return HEX_128.test(text) ? (text as ClusterId) : undefined;
}

export function tableId(value: number): TableId {
  return value as TableId;
}

export function replicaId(value: number): ReplicaId {
  return value as ReplicaId;
}
