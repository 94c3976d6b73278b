/**
 * Decides whether a manager may reach an etcd endpoint through the environment's proxy. Only an external etcd on another machine
 * may be proxied. A managed etcd, or an etcd on this machine, is always reached directly.
 */

import { chooseProxy } from "../node/base/network/proxy-choice.ts";

export interface EtcdPlace {
  /** Whether this is the cluster's own managed etcd. */
  readonly isManaged: boolean;
  /** The environment's NO_PROXY. */
  readonly noProxy: string;
}

/** Whether the etcd endpoint may be reached through a proxy. `address` is `host:port`, or only the host. */
export function mayUseProxy(address: string, { isManaged, noProxy }: EtcdPlace): boolean {
  if (isManaged) return false;
  // This function only decides whether NO_PROXY exempts the address, so a dummy proxy URL is enough.
  // The gRPC library finds the real proxy itself.
  const environment = { HTTP_PROXY: "http://proxy", NO_PROXY: noProxy };
  return chooseProxy(`http://${address}`, { proxyUrl: undefined, environment }) !== undefined;
}
