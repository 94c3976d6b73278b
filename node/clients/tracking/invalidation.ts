/** An invalidation as a connection gets it: a push in RESP3, a message of `__redis__:invalidate` in RESP2. */

import type { Client } from "../client.ts";

/** The keys to forget, one character a byte, or all. */
export type Invalidation = readonly string[] | "all";

/** What is remembered of a key takes about so much memory beside its bytes. */
export const KEY_BYTES = 96;

const RESP3_HEAD = ">2\r\n$10\r\ninvalidate\r\n";
const RESP2_HEAD = "*3\r\n$7\r\nmessage\r\n$20\r\n__redis__:invalidate\r\n";

/** A connection in RESP2 can be notified only as the target of a redirection, and only while it is subscribed to something. */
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
