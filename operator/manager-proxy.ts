/**
 * Which endpoints of etcd a manager may ask through the proxy of its environment: an etcd that somebody else runs
 * elsewhere. What runs on this machine or belongs to the cluster is always asked directly.
 */

import { chooseProxy } from "../node/base/network/proxy-choice.ts";

export interface EtcdPlace {
  /** Whether it is the cluster's own. */
  readonly isManaged: boolean;
  /** The environment's NO_PROXY. */
  readonly noProxy: string;
}

/** @param address host:port, or the host alone. */
export function mayUseProxy(address: string, { isManaged, noProxy }: EtcdPlace): boolean {
  if (isManaged) return false;
  // Which proxy it is is known to the gRPC library, so any stands for it here.
  const environment = { HTTP_PROXY: "http://proxy", NO_PROXY: noProxy };
  return chooseProxy(`http://${address}`, { proxyUrl: undefined, environment }) !== undefined;
}
