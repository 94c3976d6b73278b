/**
 * Tells a node which of its unreachable peers are down or restarting. Pure.
 * The node keeps its calls waiting for those peers, and treats the others as cut off (node/member/cut-watch.ts).
 */

import type { PeerReport } from "../../../../node/meta/api/manager-api.ts";
import type { NodeId } from "../../../../node/meta/ids.ts";
import { isUnresponsive } from "./witnesses.ts";

export interface DownPeersView {
  isAlive(node: NodeId): boolean;
  reportOf(node: NodeId): { readonly isReady: boolean; readonly peers: readonly PeerReport[] } | undefined;
}

/** Lists the unresponsive nodes of `peers` that are starting or stopping, or that neither the manager nor a live node hears. */
export function listDownPeers(peers: readonly PeerReport[], view: DownPeersView): NodeId[] {
  const isHeardBy = (witness: NodeId, node: NodeId) =>
    view.isAlive(witness) && view.reportOf(witness)?.peers.some((peer) => peer.node === node && !isUnresponsive(peer));
  const isDown = (node: NodeId) =>
    view.isAlive(node) ? !view.reportOf(node)?.isReady : !peers.some((witness) => isHeardBy(witness.node, node));
  return peers.flatMap((peer) => (isUnresponsive(peer) && isDown(peer.node) ? [peer.node] : []));
}
