/** Redis's protected mode: without a password a node is used from its own machine alone. */

export const PROTECTED_TEXT =
  "DENIED this node is in protected mode and has no password: connections are taken from its own machine only. " +
  "Start it with --password-file, or, where everybody who reaches it may use it, with --protected-mode false; " +
  "CONFIG SET protected-mode no does the same until it ends";

/** @param address of the other end, as a socket tells it. */
export function isLoopback(address: string | undefined): boolean {
  return address === "::1" || /^(::ffff:)?127\./.test(address ?? "");
}
