/**
 * A combined password, such as `pika~orders~x`, contains the table's name as well as its password.
 * This file adds that name to the address's label.
 * State files and plans identify a table by the label, so two tables on one host must not share it.
 */

import type { Clock } from "../../node/base/clock.ts";
import { hasCombinedMarker } from "../../node/meta/tables/combined-password.ts";
import type { Address } from "./address.ts";
import { interrupted } from "./link.ts";
import { Server } from "./server.ts";
import { findLogin, productOf, readInfo } from "./survey.ts";

/**
 * Returns the address with the user name added to its `label`, if that name is embedded in the password.
 * For example, `redis://:pika~orders~x@host` logs in as `orders`, so its label shows `orders@host`.
 * The server is asked first who is logged in.
 * The whole text could be an ordinary password, and then no part of it may be printed.
 * @throws OperatingError if the server is unreachable or refuses the password. On abort, throws the signal's reason.
 */
export async function labelWithLogin(
  address: Address,
  { clock, signal }: { readonly clock: Clock; readonly signal: AbortSignal },
): Promise<Address> {
  if (!["", "default"].includes(address.user) || !hasCombinedMarker(address.password)) return address;
  signal.throwIfAborted();
  const server = new Server(address, clock);
  const abort = (): void => server.close(signal.reason);
  signal.addEventListener("abort", abort);
  try {
    if (productOf(await readInfo(server, server.entry, "server")) !== "Pika cluster") return address;
    const login = await findLogin(server);
    if (login === "default") return address;
    return { ...address, label: address.label.replace(/\/\/([^@]*@)?/, `//${encodeURIComponent(login)}@`) };
  } finally {
    signal.removeEventListener("abort", abort);
    server.close(interrupted("the login is known"));
  }
}
