/**
 * Creates the gRPC channels to etcd's endpoints, with the proxy setting and the TLS verification for each.
 * An endpoint given as an IP address must have a certificate for that address, like the certificates that kubeadm creates.
 */

import { isIP } from "node:net";
import { checkServerIdentity, rootCertificates } from "node:tls";
import { Channel, type ChannelCredentials, type ChannelOptions, credentials } from "@grpc/grpc-js";
import type { EtcdCredentials } from "./etcd-credentials.ts";

/** The placeholder server name (SNI) for an endpoint given as an IP address. TLS does not allow an address there (RFC 6066). */
const NAME_OF_ADDRESS = "etcd";

export type ChannelFactory = (address: string, unused: ChannelCredentials, options: ChannelOptions) => Channel;

/**
 * Returns a factory for gRPC channels to etcd.
 * @param usesProxy whether connections to a `host:port` use the HTTP proxy from the environment.
 */
export function channelFactory(tls: EtcdCredentials["tls"], usesProxy: (address: string) => boolean): ChannelFactory {
  // Cache the credentials, because gRPC channels to one endpoint share a connection only if they use the same credentials object.
  const known = new Map<string, ChannelCredentials>();
  const credentialsFor = (ip: string): ChannelCredentials => {
    const made = known.get(ip) ?? (tls === undefined ? credentials.createInsecure() : toCredentials(tls, ip));
    known.set(ip, made);
    return made;
  };
  return (address, _, options) => {
    const ip = tls === undefined ? "" : ipOf(address);
    return new Channel(address, credentialsFor(ip), {
      ...options,
      ...(usesProxy(address) ? {} : { "grpc.enable_http_proxy": 0 }),
      ...(ip === "" ? {} : { "grpc.ssl_target_name_override": NAME_OF_ADDRESS }),
    });
  };
}

function toCredentials({ ca, client }: NonNullable<EtcdCredentials["tls"]>, ip: string): ChannelCredentials {
  const caCertificates = ca ?? Buffer.from(rootCertificates.join("\n"));
  const verify = ip === "" ? {} : { checkServerIdentity: checkAddress(ip) };
  return credentials.createSsl(caCertificates, client?.key ?? null, client?.cert ?? null, verify);
}

function checkAddress(ip: string): typeof checkServerIdentity {
  return (_, certificate) => checkServerIdentity(ip, certificate);
}

/** The host of `host:port` if it is an IP address, and otherwise "". */
function ipOf(address: string): string {
  const { hostname } = new URL(`http://${address}`);
  const host = hostname.replace(/^\[|\]$/g, "");
  return isIP(host) === 0 ? "" : host;
}
