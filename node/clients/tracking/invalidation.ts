/** Sends tracking invalidations to a client: as a push in RESP3, or as a message on `__redis__:invalidate` in RESP2. */

import type { Client } from "../client.ts";

/** The keys to invalidate, as latin1 strings, or "all". */
export type Invalidation = readonly string[] | "all";

/** The estimated memory of a tracked key, in addition to its name. */
export const KEY_BYTES = 96;

const RESP3_HEAD = ">2\r\n$10\r\ninvalidate\r\n";
const RESP2_HEAD = "*3\r\n$7\r\nmessage\r\n$20\r\n__redis__:invalidate\r\n";

/** Sends an invalidation to a client. A RESP2 client gets it only if it is a REDIRECT target and has a subscription. */
export function pushInvalidation(client: Client, keys: Invalidation, isRedirected: boolean): void {
  const { protocol, isSubscribed } = client.session;
  if (protocol === 2 && !(isRedirected && isSubscribed)) return;
  let text = protocol === 3 ? RESP3_HEAD : RESP2_HEAD;
  if (keys === "all") text += protocol === 3 ? "_\r\n" : "$-1\r\n";
  else text += `*${keys.length}\r\n${keys.map((key) => `$${key.length}\r\n${key}\r\n`).join("")}`;
  client.push(Buffer.from(text, "latin1"));
}

export function pushBrokenRedirect(client: Client, id: number): void {
  if (client.session.protocol === 3) client.push(Buffer.from(`>2\r\n$21\r\ntracking-redir-broken\r\n:${id}\r\n`));
}
