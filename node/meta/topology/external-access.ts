/**
 * The addresses of nodes for clients outside the cluster's network (docs/operations/external-access.md).
 * External clients use a separate port, so a node knows whether to give a connection internal or external addresses.
 */

import { z } from "zod";
import { hostSchema, MAX_NODES, nodeNameSchema, portSchema } from "../schemas.ts";
import type { TopologyExternal } from "./topology.ts";

const addressSchema = z.object({ host: hostSchema, port: portSchema });
export type ClientAddress = z.infer<typeof addressSchema>;

export const externalAccessSchema = z.object({
  /** Every node also listens for clients on this port. */
  port: portSchema,
  /**
   * The external address of each node that has one. The key is the node's name and not its id,
   * so the address stays when the node gets a new volume.
   */
  addresses: z
    .record(nodeNameSchema, addressSchema)
    .refine((addresses) => Object.keys(addresses).length <= MAX_NODES, `may have at most ${MAX_NODES} entries`),
}) satisfies z.ZodType<TopologyExternal>;
export type ExternalAccess = z.infer<typeof externalAccessSchema>;

export function findExternalAddress(access: ExternalAccess | undefined, name: string): ClientAddress | undefined {
  return access !== undefined && Object.hasOwn(access.addresses, name) ? access.addresses[name] : undefined;
}
