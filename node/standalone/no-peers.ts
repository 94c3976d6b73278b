/** The Forwarder of a node that has no peers: nothing can be reached. */

import type {
  ForwardedOne,
  Forwarder,
  ForwardRequest,
  ForwardWaiter,
  SentForward,
  WatchRequest,
} from "../calls/forwarding.ts";
import type { NodeId } from "../meta/ids.ts";

export class NoPeers implements Forwarder {
  forward(node: NodeId, _request: ForwardRequest, waiter: ForwardWaiter): SentForward {
    queueMicrotask(() => waiter.onForwardResult({ kind: "unreachable", error: `node ${node} is not known here` }));
    return { cancel: () => {}, recall: () => {} };
  }

  forwardOne(node: NodeId, one: ForwardedOne): void {
    queueMicrotask(() => one.onForwardResult({ kind: "unreachable", error: `node ${node} is not known here` }));
  }

  watch(_node: NodeId, _request: WatchRequest, onResult: (watchId: number | undefined) => void): void {
    queueMicrotask(() => onResult(undefined));
  }

  unwatch(): void {}
}
