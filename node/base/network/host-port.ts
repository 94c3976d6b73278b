/**
 * Hosts and ports as text. A host is kept without brackets, as sockets, MOVED and CLUSTER NODES want it. An IPv6 address gets
 * brackets only next to a port, in a URL or a message.
 */

/** `host:port`, or `[address]:port` for IPv6. */
export function hostPort(host: string, port: number): string {
  return host.includes(":") ? `[${bareHost(host)}]:${port}` : `${host}:${port}`;
}

/** Removes the brackets of an IPv6 address, if it has any. */
export function bareHost(host: string): string {
  return host.replace(/^\[(.*)\]$/, "$1");
}

/** Whether listening on the host means listening on all addresses, such as `0.0.0.0`, `::` or `::0`. */
export function isWildcard(host: string): boolean {
  return /^[0.:]*$/.test(bareHost(host));
}

/** Whether a host, or the address of a socket, is a loopback address or `localhost`. */
export function isLoopback(host: string | undefined): boolean {
  return /^(localhost|::1|(::ffff:)?127(\.\d+){3})$/i.test(bareHost(host ?? ""));
}

/** One end of a connection. A socket that listens on `::` reports IPv4 clients as `::ffff:a.b.c.d`; they are shown as IPv4. */
export function socketAddress(address: string | undefined, port: number | undefined): string {
  return hostPort(address?.replace(/^::ffff:(?=\d+\.)/, "") ?? "?", port ?? 0);
}
