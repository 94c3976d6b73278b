/** The error for bytes that no correct peer sends. The link that delivered them is closed. */

import { OperatingError } from "../base/errors.ts";

/** @param problem what was sent, such as "a payload that ends too early". */
export function protocolError(problem: string): OperatingError {
  return new OperatingError("PeerProtocolError", `a peer sent ${problem}; the link is closed`);
}
